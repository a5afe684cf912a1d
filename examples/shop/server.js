import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { connect } from './database.js';

const VERSION = readFileSync(new URL('VERSION', import.meta.url), 'utf8').trim();
const PORT = 3000;
const PAGE_SIZE = 1000;

// Without a timeout, a query would wait for many minutes if the database's node lost power.
const database = connect({ query_timeout: 5000 });

/** Each route takes the query parameters, and returns a status and a JSON body. */
const routes = {
  'GET /': () => [200, { version: VERSION }],

  'GET /ready': async () => {
    await database.query('SELECT 1');
    return [200, { ready: true }];
  },

  'GET /orders': async (parameters) => {
    const after = parameters.get('after') ?? '0';
    if (!/^\d{1,9}$/.test(after)) return [400, { error: 'The parameter "after" must be the ID of an order.' }];
    const page = await database.query('SELECT id, item FROM orders WHERE id > $1 ORDER BY id LIMIT $2', [
      after,
      PAGE_SIZE,
    ]);
    return [200, page.rows];
  },

  'POST /orders': async (parameters) => {
    const item = parameters.get('item') ?? '';
    if (!/^\P{Cc}{1,200}$/u.test(item)) return [400, { error: 'The parameter "item" needs 1 to 200 characters.' }];
    // The query returns only after PostgreSQL has committed it, so status 201 means that the order is on disk.
    const inserted = await database.query('INSERT INTO orders (item) VALUES ($1) RETURNING id, item', [item]);
    return [201, inserted.rows[0]];
  },
};

async function handle(request) {
  const url = URL.parse(request.url, 'http://shop');
  const route = routes[`${request.method} ${url?.pathname}`];
  if (route === undefined) return [404, { error: 'There is no such page.' }];
  try {
    return await route(url.searchParams);
  } catch (error) {
    console.error(`${request.method} ${url.pathname} failed: ${error.message}`);
    return [503, { error: 'The database is unavailable.' }];
  }
}

const server = createServer(async (request, response) => {
  const [status, body] = await handle(request);
  // During a shutdown, an open connection would keep the process alive.
  if (!server.listening) response.setHeader('Connection', 'close');
  response.writeHead(status, { 'Content-Type': 'application/json' });
  response.end(`${JSON.stringify(body)}\n`);
});
// The proxy reuses connections. If the server closed an idle one, a request could arrive at that moment and fail.
server.keepAliveTimeout = 0;
server.listen(PORT, () => console.log(`Version ${VERSION} listens on port ${PORT}.`));

// Ruche sends SIGTERM after the proxies have stopped sending requests. The server finishes those in progress.
process.once('SIGTERM', () => server.close(() => database.end()));
