// The nightly job.
import { connect } from './database.js';

const database = connect();
const { rows } = await database.query("SELECT count(*) FROM orders WHERE created_at > now() - interval '1 day'");
console.log(`Orders in the last 24 hours: ${rows[0].count}`);
await database.end();
