import { readFileSync } from 'node:fs';
import pg from 'pg';

/** Returns a pool of connections to the service `db`. `options` are further options of `pg.Pool`. */
export function connect(options = {}) {
  const pool = new pg.Pool({
    host: 'db',
    user: 'postgres',
    password: readFileSync('/run/secrets/db_password', 'utf8').trimEnd(),
    connectionTimeoutMillis: 5000,
    ...options,
  });
  // The pool replaces an idle connection that breaks. Without a listener, that error would end the process.
  pool.on('error', (error) => console.error(`Lost a database connection: ${error.message}`));
  return pool;
}
