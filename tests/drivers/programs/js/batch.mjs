// Drives the manual's batching code, which batching.py appends to a copy of this file.
// batching.py describes the input and the output.
import { createInterface } from "node:readline";
import { DatabaseSync } from "node:sqlite";

const db = new DatabaseSync(process.argv[2], { timeout: 30000 });

async function request(statements) {
  try {
    await write(() => statements.forEach((statement) => db.exec(statement)));
    return "";
  } catch (error) {
    return error.message;
  }
}

createInterface({ input: process.stdin }).on("line", async (line) => {
  console.log(JSON.stringify(await Promise.all(JSON.parse(line).map(request))));
});
