# Usage: dbi.pl PATH. ../scenario.py describes the commands.
use strict;
use warnings;
use DBI;

my $source = "dbname=$ARGV[0]";
if ($ENV{EXTENSION}) {
    my $loader = DBI->connect('dbi:SQLite:dbname=:memory:', '', '', { RaiseError => 1 });
    $loader->sqlite_enable_load_extension(1);
    $loader->sqlite_load_extension($ENV{EXTENSION});
    $source = "uri=file:$ARGV[0]?vfs=marmot";
}
my $db = DBI->connect("dbi:SQLite:$source", '', '',
    { RaiseError => 1, PrintError => 0, sqlite_use_immediate_transaction => 1 });
$db->sqlite_busy_timeout(30000);
my $insert = 'INSERT INTO t(tag) VALUES(?)';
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
    order => sub {
        my $tag = shift;
        $db->begin_work;
        $db->do($insert, undef, $tag);
        open my $file, '<', $tag or die $!;
        die "rejected\n" if <$file>;
        $db->do($insert, undef, $tag);
        $db->commit;
        return $tag;
    },
    returning => sub {
        my $tag = shift;
        my ($sql, $way) = ("$insert RETURNING id", $ENV{FETCH} // 'first');
        return "$tag " . $db->selectrow_array($sql, undef, $tag) if $way eq 'first';
        return "$tag " . $db->selectall_arrayref($sql, undef, $tag)->[0][0] if $way eq 'all';
        (my $statement = $db->prepare($sql))->execute($tag);
        return "$tag " . $statement->fetchrow_arrayref->[0];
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
    print "error $argument: $@";
    $db->rollback unless $db->{AutoCommit};
}
