// Usage: main.mjs MODULE PATH. ../../scenario.py describes the commands.
import { createInterface } from "node:readline";

const [name, path] = process.argv.slice(2);
const driver = await import(name);
const COUNT = "SELECT count(*) AS n FROM t";
const INSERT = "INSERT INTO t(tag, seen) VALUES(?, ?)";
let cursor;

function synchronous(db, transact) {
  return {
    exec: (sql) => db.exec(sql),
    add(tag) {
      transact(() => db.prepare(INSERT).run(tag, db.prepare(COUNT).get().n));
      return tag;
    },
    open(sql) {
      const statement = db.prepare(sql); // It must outlive its iterator.
      cursor = { statement, rows: statement.iterate() };
      return cursor.rows.next().done;
    },
    drain: () => 1 + [...cursor.rows].length,
  };
}

function nodeSqlite() {
  const db = new driver.DatabaseSync(path, { timeout: 30000 });
  return synchronous(db, (fn) => {
    db.exec("BEGIN IMMEDIATE");
    try {
      fn();
      db.exec("COMMIT");
    } finally {
      if (db.isTransaction) db.exec("ROLLBACK");
    }
  });
}

function betterSqlite() {
  const db = new driver.default(path, { timeout: 30000 });
  return synchronous(db, (fn) => db.transaction(fn).immediate());
}

function bunSqlite() {
  const db = new driver.Database(path);
  db.exec("PRAGMA busy_timeout = 30000");
  return synchronous(db, (fn) => db.transaction(fn).immediate());
}

// The client has no cursors, so a read transaction keeps the snapshot.
function libsql() {
  const settings = process.env.NO_TIMEOUT ? {} : { timeout: 30000 };
  const client = driver.createClient({ url: `file:${path}`, ...settings });
  return {
    exec: (sql) => client.execute(sql),
    async add(tag) {
      const tx = await client.transaction("write");
      try {
        const { rows } = await tx.execute(COUNT);
        await tx.execute({ sql: INSERT, args: [tag, rows[0].n] });
        await tx.commit();
      } finally {
        tx.close();
      }
      return tag;
    },
    async open(sql) {
      cursor = { sql, tx: await client.transaction("read") };
      await cursor.tx.execute(sql);
    },
    async drain() {
      const { rows } = await cursor.tx.execute(cursor.sql);
      cursor.tx.close();
      return rows.length;
    },
  };
}

const commands = {
  "node:sqlite": nodeSqlite,
  "better-sqlite3": betterSqlite,
  "bun:sqlite": bunSqlite,
  "@libsql/client": libsql,
}[name]();

for await (const line of createInterface({ input: process.stdin })) {
  const [, verb, argument] = line.match(/(\S+) (.*)/);
  try {
    console.log(`ok ${await commands[verb](argument)}`);
  } catch (error) {
    console.log(`error ${error.message}`);
  }
}
