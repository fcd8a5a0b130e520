// Usage: main.mjs PATH. ../../scenario.py describes its commands, `order` and `returning`.
import { readFile } from "node:fs/promises";
import { createInterface } from "node:readline";
import { PrismaBetterSqlite3 } from "@prisma/adapter-better-sqlite3";
import { PrismaClient } from "@prisma/client";

const prisma = new PrismaClient({
  adapter: new PrismaBetterSqlite3({ url: `file:${process.argv[2]}`, timeout: 30000 }),
  transactionOptions: { maxWait: 60000, timeout: 60000 },
});
let lastOrder;

async function order(tx, tag) {
  await tx.row.create({ data: { tag } });
  if ((await readFile(tag)).length > 0) throw new Error("rejected");
  await tx.row.create({ data: { tag } });
}

createInterface({ input: process.stdin }).on("line", async (line) => {
  const [verb, tag] = line.split(" ");
  try {
    if (verb === "returning") {
      await lastOrder; // Prisma would run the statement inside an open transaction.
      console.log(`ok ${tag} ${(await prisma.row.create({ data: { tag } })).id}`);
      return;
    }
    const request = prisma.$transaction((tx) => order(tx, tag));
    lastOrder = request.catch(() => {});
    await request;
    console.log(`ok ${tag}`);
  } catch (error) {
    console.log(`error ${tag}: ${error.message.replaceAll("\n", " ")}`);
  }
});
