<?php
// Usage: pdo.php PATH. ../scenario.py describes the commands.
$db = new PDO("sqlite:$argv[1]", null, null, [PDO::ATTR_TIMEOUT => 30]);

function add(PDO $db, string $tag): string
{
    $db->exec('BEGIN IMMEDIATE');
    try {
        $count = $db->query('SELECT count(*) FROM t')->fetchColumn();
        $db->prepare('INSERT INTO t(tag, seen) VALUES(?, ?)')->execute([$tag, $count]);
        $db->exec('COMMIT');
    } catch (PDOException $error) {
        $db->exec('ROLLBACK');
        throw $error;
    }
    return $tag;
}

while (($line = fgets(STDIN)) !== false) {
    [$verb, $argument] = explode(' ', rtrim($line, "\n"), 2);
    try {
        echo 'ok ' . match ($verb) {
            'exec' => $db->exec($argument),
            'add' => add($db, $argument),
            'open' => ($cursor = $db->query($argument))->fetchColumn(),
            'drain' => 1 + count($cursor->fetchAll()),
        } . "\n";
    } catch (PDOException $error) {
        echo "error {$error->getMessage()}\n";
    }
}
