// Usage: main.mjs MODULE PATH. ../../scenario.py describes the commands.
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";

const [name, file] = process.argv.slice(2);
const extension = process.env.EXTENSION;
const path = extension ? `file:${file}?vfs=marmot` : file;
const driver = await import(name);
const COUNT = "SELECT count(*) AS n FROM t";
const INSERT = "INSERT INTO t(tag, seen) VALUES(?, ?)";
let cursor;

function check(tag) {
  if (readFileSync(tag).length > 0) throw new Error("rejected");
}

// Each of these returns the id of the row that `insert` adds.
const FETCHES = {
  first: (insert, tag) => insert.get(tag, null).id,
  all: (insert, tag) => insert.all(tag, null)[0].id,
  iterate(insert, tag) {
    const rows = insert.iterate(tag, null);
    try {
      return rows.next().value.id;
    } finally {
      rows.return(); // After SQLITE_BUSY, node:sqlite would leave the statement running.
    }
  },
  ignore: (insert, tag) => insert.run(tag, null).lastInsertRowid,
};
const fetchId = FETCHES[process.env.FETCH ?? "first"];

function synchronous(db, transact) {
  return {
    exec: (sql) => db.exec(sql),
    add(tag) {
      transact(() => db.prepare(INSERT).run(tag, db.prepare(COUNT).get().n));
      return tag;
    },
    order(tag) {
      transact(() => {
        db.prepare(INSERT).run(tag, null);
        check(tag);
        db.prepare(INSERT).run(tag, null);
      });
      return tag;
    },
    returning: (tag) => `${tag} ${fetchId(db.prepare(`${INSERT} RETURNING id`), tag)}`,
    open(sql) {
      const statement = db.prepare(sql); // It must outlive its iterator.
      cursor = { statement, rows: statement.iterate() };
      return cursor.rows.next().done;
    },
    drain: () => 1 + [...cursor.rows].length,
  };
}

function nodeSqlite() {
  if (extension) new driver.DatabaseSync(":memory:", { allowExtension: true }).loadExtension(extension);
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
  if (extension) new driver.default(":memory:").loadExtension(extension);
  const db = new driver.default(path, { timeout: 30000 });
  return synchronous(db, (fn) => db.transaction(fn).immediate());
}

function bunSqlite() {
  const { SQLITE_OPEN_READWRITE, SQLITE_OPEN_CREATE, SQLITE_OPEN_URI } = driver.constants;
  if (extension) new driver.Database(":memory:").loadExtension(extension);
  const db = new driver.Database(path, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_URI);
  db.exec("PRAGMA busy_timeout = 30000");
  return synchronous(db, (fn) => db.transaction(fn).immediate());
}

// The client has no cursors, so a read transaction keeps the snapshot.
function libsql() {
  const settings = process.env.NO_TIMEOUT ? {} : { timeout: 30000 };
  const client = driver.createClient({ url: `file:${path}`, ...settings });
  return {
    async afterError(error) {
      if (process.env.EVICT && error.code === "SQLITE_BUSY") await client.reconnect();
    },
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
    async order(tag) {
      const tx = await client.transaction("write");
      try {
        await tx.execute({ sql: INSERT, args: [tag, null] });
        check(tag);
        await tx.execute({ sql: INSERT, args: [tag, null] });
        await tx.commit();
      } finally {
        tx.close();
      }
      return tag;
    },
    async returning(tag) {
      const { rows } = await client.execute({ sql: `${INSERT} RETURNING id`, args: [tag, null] });
      return `${tag} ${rows[0].id}`;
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
    console.log(`error ${argument}: ${error.message}`);
    await commands.afterError?.(error);
  }
}
