// Applies the files in migrations/ that the database does not have yet. If one of them fails, none is applied.
import { readdirSync, readFileSync } from 'node:fs';
import { connect } from './database.js';

const database = connect();
const client = await database.connect();
await client.query('BEGIN');
// The lock makes a second copy of this job wait for the first.
await client.query('SELECT pg_advisory_xact_lock(1)');
await client.query('CREATE TABLE IF NOT EXISTS migrations (name text PRIMARY KEY)');
for (const name of readdirSync('migrations').sort()) {
  const recorded = await client.query('INSERT INTO migrations VALUES ($1) ON CONFLICT DO NOTHING', [name]);
  if (recorded.rowCount === 0) continue;
  console.log(`Applying ${name}`);
  await client.query(readFileSync(`migrations/${name}`, 'utf8'));
}
await client.query('COMMIT');
console.log('The database is up to date.');
client.release();
await database.end();
