import { Resolver } from 'node:dns/promises';
import { get } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';

/*
 * Polls each target until it first responds, then prints a line `LABEL TIME`, where TIME is in milliseconds since the
 * epoch. This is a separate program because it runs in a client's network namespace.
 *
 * Usage: first-response.ts DNS-SERVER LABEL=HOSTNAME|URL...
 */
const [server = '', ...targets] = process.argv.slice(2);
const POLL_MS = 2;

const resolver = new Resolver({ timeout: 250, tries: 1 });
resolver.setServers([server]);

function respondsOk(url: string): Promise<boolean> {
  return new Promise((resolve) => {
    const call = get(url, { agent: false, timeout: 250 }, (response) => {
      response.resume();
      resolve(response.statusCode === 200);
    });
    call.on('timeout', () => call.destroy());
    call.on('error', () => resolve(false));
  });
}

async function isReachable(target: string): Promise<boolean> {
  if (target.startsWith('http:')) return respondsOk(target);
  // A failed lookup means that the name does not exist yet.
  const addresses = await resolver.resolve4(target).catch(() => []);
  return addresses.length > 0;
}

await Promise.all(
  targets.map(async (argument) => {
    const [name = '', target = ''] = argument.split('=', 2);
    while (!(await isReachable(target))) await delay(POLL_MS);
    process.stdout.write(`${name} ${Date.now()}\n`);
  }),
);
