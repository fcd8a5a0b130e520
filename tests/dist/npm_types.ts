// scripts/lint checks that the package's types fit those of both drivers.
import Database from 'better-sqlite3';
import { DatabaseSync } from 'node:sqlite';
import { connect, libraryPath, load } from '../..';

load(Database);
load(DatabaseSync);
connect('app.db', Database, { readonly: true }).pragma('user_version');
connect('app.db', DatabaseSync, { readOnly: true }).loadExtension(libraryPath());
// @ts-expect-error This option belongs to the other driver.
connect('app.db', DatabaseSync, { fileMustExist: true });
