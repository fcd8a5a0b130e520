# Usage: dbi.pl PATH. ../scenario.py describes the commands.
use strict;
use warnings;
use DBI;

my $db = DBI->connect("dbi:SQLite:dbname=$ARGV[0]", '', '',
    { RaiseError => 1, PrintError => 0, sqlite_use_immediate_transaction => 1 });
$db->sqlite_busy_timeout(30000);
my $cursor;
my %commands = (
    exec => sub { $db->do(shift) },
    add  => sub {
        my $tag = shift;
        $db->begin_work;
        my ($count) = $db->selectrow_array('SELECT count(*) FROM t');
        $db->do('INSERT INTO t(tag, seen) VALUES(?, ?)', undef, $tag, $count);
        $db->commit;
        return $tag;
    },
    open => sub {
        ($cursor = $db->prepare(shift))->execute;
        return $cursor->fetch->[0];
    },
    drain => sub { 1 + @{ $cursor->fetchall_arrayref } },
);

$| = 1;
while (my $line = <STDIN>) {
    chomp $line;
    my ($verb, $argument) = split / /, $line, 2;
    next if eval { print 'ok ' . $commands{$verb}->($argument) . "\n" };
    print "error $DBI::errstr\n";
    $db->rollback unless $db->{AutoCommit};
}
