// Usage: frameworks.mjs typeorm|knex|drizzle PATH. ../../scenario.py describes its commands,
// `order` and `returning`. Each framework uses better-sqlite3, and so has one connection.
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import Database from "better-sqlite3";

const [name, file] = process.argv.slice(2);
const { AUDIT, EXTENSION } = process.env;
const path = EXTENSION ? `file:${file}?vfs=marmot` : file;
if (EXTENSION) new Database(":memory:").loadExtension(EXTENSION);

function check(tag) {
  if (readFileSync(tag).length > 0) throw new Error("rejected");
}

// Records the failed COMMIT with `insert`, and throws its error again.
async function audit(error, tag, insert) {
  try {
    await insert(`${tag} audit`);
    error.message += " (audited)";
  } catch (failure) {
    if (failure.code !== "SQLITE_BUSY") throw failure;
  }
  throw error;
}

async function typeorm() {
  const { DataSource, EntitySchema } = await import("typeorm");
  const columns = { id: { type: "integer", primary: true, generated: true }, tag: { type: "text" } };
  const Row = new EntitySchema({ name: "t", columns });
  // TypeORM would create a directory for the text of a URI.
  const driver = function (_, options) {
    return new Database(path, options);
  };
  const settings = { type: "better-sqlite3", driver, database: file, entities: [Row], timeout: 30000 };
  const source = await new DataSource(settings).initialize();

  async function write(manager, tag) {
    await manager.insert(Row, { tag });
    check(tag);
    await manager.insert(Row, { tag });
  }

  async function orderWithAudit(tag) {
    const runner = source.createQueryRunner();
    const insert = (text) => source.manager.insert(Row, { tag: text });
    await runner.startTransaction();
    try {
      await write(runner.manager, tag);
      await runner.commitTransaction().catch((error) => audit(error, tag, insert));
    } catch (error) {
      await runner.rollbackTransaction();
      throw error;
    }
  }

  return {
    order: AUDIT ? orderWithAudit : (tag) => source.transaction((manager) => write(manager, tag)),
    returning: async (tag) => (await source.manager.insert(Row, { tag })).identifiers[0].id,
  };
}

async function knex() {
  const db = (await import("knex")).default({
    client: "better-sqlite3",
    connection: { filename: path },
    useNullAsDefault: true,
    pool: { afterCreate: (connection, done) => done(null, connection.pragma("busy_timeout = 30000")) },
    log: { warn() {} },
  });
  const insert = (tag) => db("t").insert({ tag });
  return {
    async order(tag) {
      try {
        await db.transaction(async (tx) => {
          await tx("t").insert({ tag });
          check(tag);
          await tx("t").insert({ tag });
        });
      } catch (error) {
        if (AUDIT && error.message.startsWith("COMMIT")) await audit(error, tag, insert);
        throw error;
      }
    },
    returning: async (tag) => (await insert(tag).returning("id"))[0].id,
  };
}

async function drizzle() {
  const { integer, sqliteTable, text } = await import("drizzle-orm/sqlite-core");
  const client = new Database(path, { timeout: 30000 });
  const db = (await import("drizzle-orm/better-sqlite3")).drizzle({ client });
  const rows = sqliteTable("t", { id: integer().primaryKey(), tag: text() });

  function write(tx, tag) {
    tx.insert(rows).values({ tag }).run();
    check(tag);
    tx.insert(rows).values({ tag }).run();
  }

  return {
    order: (tag) => db.transaction((tx) => write(tx, tag), { behavior: "immediate" }),
    async returning(tag) {
      const insert = db.insert(rows).values({ tag }).returning();
      return (process.env.FETCH === "all" ? (await insert)[0] : insert.get()).id;
    },
  };
}

const commands = await { typeorm, knex, drizzle }[name]();

for await (const line of createInterface({ input: process.stdin })) {
  const [verb, tag] = line.split(" ");
  try {
    console.log(`ok ${tag} ${(await commands[verb](tag)) ?? ""}`);
  } catch (error) {
    console.log(`error ${tag}: ${error.message} ${error.cause ?? ""}`.replaceAll("\n", " "));
  }
}
