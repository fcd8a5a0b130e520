// The functions that types.d.ts declares and documents.
'use strict';

const fs = require('node:fs');
const { join } = require('node:path');

const LIBRARIES = join(__dirname, '../../build/bundle/lib');
const BUSY_TIMEOUT_MS = 5000;

/** @type {WeakSet<import('./types').Driver>} */
const loaded = new WeakSet();

/** @type {typeof import('./types').libraryPath} */
function libraryPath() {
  // A bundler moves this code away from the libraries, and does not copy them.
  if (!fs.existsSync(LIBRARIES)) {
    throw new Error(
      `cannot load Marmot's extension: ${LIBRARIES} does not exist. If you use a bundler, mark ` +
        'marmot-sqlite as external (esbuild: --external:marmot-sqlite), and deploy it in ' +
        'node_modules. Otherwise install the package again',
    );
  }
  const musl = join(LIBRARIES, 'musl/libmarmot.so');
  const usesMusl = fs.readFileSync('/proc/self/maps').includes('/ld-musl-');
  return usesMusl && fs.existsSync(musl) ? musl : join(LIBRARIES, 'libmarmot.so');
}

/** @type {(Database: import('./types').Driver, entryPoint: string) => void} */
function loadExtension(Database, entryPoint) {
  const loader = new Database(':memory:', { allowExtension: true });
  try {
    loader.loadExtension(libraryPath(), entryPoint);
  } finally {
    loader.close();
  }
}

/** @type {typeof import('./types').load} */
function load(Database) {
  if (typeof Database !== 'function') {
    throw new TypeError(
      "Pass the driver's class: Database of better-sqlite3, or DatabaseSync of node:sqlite",
    );
  }
  if (loaded.has(Database)) {
    return;
  }
  loadExtension(Database, 'sqlite3_marmot_files_init');
  loadExtension(Database, 'sqlite3_marmot_default_init');
  loaded.add(Database);
}

/** @type {typeof import('./types').connect} */
function connect(path, Database, options) {
  load(Database);
  const existed = fs.existsSync(path);
  const db = new Database(path, options ?? {});
  try {
    // SQLite ignores the pragma on a local database, and returns no row.
    const status = db.prepare('PRAGMA marmot_status');
    if (status.reader === false || !status.get()) {
      // Both drivers create a missing file as they open it.
      if (!existed && fs.statSync(path, { throwIfNoEntry: false })?.size === 0) {
        fs.unlinkSync(fs.realpathSync(path));
      }
      throw new Error(
        `cannot open ${path}: no Marmot node manages it. Check the path, and the ` +
          "node's -db-dir or -db-path",
      );
    }
    // The default of node:sqlite is 0, which fails whenever another host writes.
    db.exec(`PRAGMA busy_timeout = ${Number(options?.timeout ?? BUSY_TIMEOUT_MS)}`);
  } catch (error) {
    db.close();
    throw error;
  }
  return /** @type {InstanceType<typeof Database>} */ (db);
}

// A program may delete a database before it opens one.
try {
  loadExtension(process.getBuiltinModule('node:sqlite').DatabaseSync, 'sqlite3_marmot_files_init');
} catch {
  // load() tries again, and reports the failure.
}

module.exports = { libraryPath, load, connect };
