// Transfers by better-sqlite3, which has SQLite inside: PATH TAG COUNT
const Database = require('better-sqlite3');
const [path, tag, count] = process.argv.slice(2);
const db = new Database(path, { timeout: 20000 });
const take = db.prepare('UPDATE accounts SET n = n - 1 WHERE id = ?');
const give = db.prepare('UPDATE accounts SET n = n + 1 WHERE id = ?');
const add = db.prepare('INSERT INTO rows VALUES(?, ?)');
const transfer = db.transaction((i) => {
  take.run(1 + i % 4);
  give.run(1 + (i + 1) % 4);
  add.run(tag, i);
});
let done = 0;
for (let i = 0; i < count; i++) {
  transfer.immediate(i);
  done++;
}
const sum = db.prepare('SELECT sum(n) AS n FROM accounts').get().n;
console.log(`committed ${done} sum ${sum}`);
db.close();
