import { Resolver } from 'node:dns/promises';
import { get } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';

/*
 * Asks without rest until each of its ways is answered for the first time, and writes when that was: `NAME MS` a line, milliseconds of the
 * clock. A program of its own, for it stands in a client's network namespace.
 *
 * first-answer.ts NAME-SERVER NAME=NAME-TO-RESOLVE|http://…
 */
const [server = '', ...ways] = process.argv.slice(2);
const REST_MS = 2;

const resolver = new Resolver({ timeout: 250, tries: 1 });
resolver.setServers([server]);

function answers(url: string): Promise<boolean> {
  return new Promise((resolve) => {
    const call = get(url, { agent: false, timeout: 250 }, (response) => {
      response.resume();
      resolve(response.statusCode === 200);
    });
    call.on('timeout', () => call.destroy());
    call.on('error', () => resolve(false));
  });
}

async function isThere(way: string): Promise<boolean> {
  if (way.startsWith('http:')) return answers(way);
  // That there is no such name yet is an answer like any other.
  const found = await resolver.resolve4(way).catch(() => []);
  return found.length > 0;
}

await Promise.all(
  ways.map(async (each) => {
    const [name = '', way = ''] = each.split('=', 2);
    while (!(await isThere(way))) await delay(REST_MS);
    process.stdout.write(`${name} ${Date.now()}\n`);
  }),
);
