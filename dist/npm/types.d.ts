/**
 * Replicated SQLite databases for better-sqlite3 and node:sqlite.
 *
 * After the import, deleting, renaming or exclusively creating a replicated database
 * takes effect on all hosts, or fails.
 */

/** The methods of a driver's connection that this package calls. */
export interface Connection {
  loadExtension(path: string, entryPoint?: string): unknown;
  prepare(sql: string): { reader?: boolean; get(...parameters: any[]): unknown };
  exec(sql: string): unknown;
  close(): unknown;
}

/** The class `Database` of better-sqlite3, or `DatabaseSync` of node:sqlite. */
export type Driver = new (path: string, options?: any) => Connection;

/**
 * Returns the path of the SQLite extension for the libc of this process.
 * Throws if a bundler has separated this package from its libraries.
 */
export function libraryPath(): string;

/**
 * Makes Marmot the default VFS of the driver in this process. A database that is
 * opened afterwards is replicated if a node manages it, and is otherwise local.
 * Throws the driver's error if loading fails.
 */
export function load(Database: Driver): void;

/**
 * Calls `load()`, and opens the replicated database at a plain path. Throws unless
 * a node manages the file.
 *
 * @param options The driver's options. `timeout` defaults to 5,000 ms.
 */
export function connect<D extends Driver>(
  path: string,
  Database: D,
  options?: ConstructorParameters<D>[1],
): InstanceType<D>;
