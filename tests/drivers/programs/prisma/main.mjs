// Usage: main.mjs PATH. ../../scenario.py describes its only command, `order`.
import { readFile } from "node:fs/promises";
import { createInterface } from "node:readline";
import { PrismaBetterSqlite3 } from "@prisma/adapter-better-sqlite3";
import { PrismaClient } from "@prisma/client";

const prisma = new PrismaClient({
  adapter: new PrismaBetterSqlite3({ url: `file:${process.argv[2]}`, timeout: 30000 }),
  transactionOptions: { maxWait: 60000, timeout: 60000 },
});

async function order(tx, tag) {
  await tx.row.create({ data: { tag } });
  if ((await readFile(tag)).length > 0) throw new Error("rejected");
  await tx.row.create({ data: { tag } });
}

createInterface({ input: process.stdin }).on("line", async (line) => {
  const [, tag] = line.split(" ");
  try {
    await prisma.$transaction((tx) => order(tx, tag));
    console.log(`ok ${tag}`);
  } catch (error) {
    console.log(`error ${tag}: ${error.message.replaceAll("\n", " ")}`);
  }
});
