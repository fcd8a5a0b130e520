<?php
// Usage: pdo.php PATH. ../scenario.py describes the commands.
const INSERT = 'INSERT INTO t(tag) VALUES(?)';

$path = $argv[1];
if (getenv('EXTENSION')) {
    (new SQLite3(':memory:'))->loadExtension(basename(getenv('EXTENSION')));
    $path = "file:$path?vfs=marmot";
}
$db = new PDO("sqlite:$path", null, null, [PDO::ATTR_TIMEOUT => 30]);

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

function order(PDO $db, string $tag): string
{
    try {
        $db->beginTransaction();
        $db->prepare(INSERT)->execute([$tag]);
        if (file_get_contents($tag)) {
            throw new RuntimeException('rejected');
        }
        $db->prepare(INSERT)->execute([$tag]);
        $db->commit();
    } catch (RuntimeException $error) {
        if ($db->inTransaction()) {
            $db->rollBack();
        }
        throw $error;
    }
    return $tag;
}

function returning(PDO $db, string $tag): string
{
    $insert = $db->prepare(INSERT . ' RETURNING id');
    $insert->execute([$tag]);
    return "$tag " . (getenv('FETCH') === 'all' ? $insert->fetchAll()[0][0] : $insert->fetchColumn());
}

while (($line = fgets(STDIN)) !== false) {
    [$verb, $argument] = explode(' ', rtrim($line, "\n"), 2);
    try {
        echo 'ok ' . match ($verb) {
            'exec' => $db->exec($argument),
            'add' => add($db, $argument),
            'order' => order($db, $argument),
            'returning' => returning($db, $argument),
            'open' => ($cursor = $db->query($argument))->fetchColumn(),
            'drain' => 1 + count($cursor->fetchAll()),
        } . "\n";
    } catch (RuntimeException $error) {
        echo "error $argument: {$error->getMessage()}\n";
    }
}
