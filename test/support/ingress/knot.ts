import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { succeed } from '../command.ts';

const LOOPBACK = '127.0.0.1';

/**
 * Starts the DNS server Knot on port 53. It accepts updates of its zone that are signed with the TSIG key `acme`.
 *
 * @param prefix The command that enters a network namespace.
 * @param records Lines of the zone file.
 * @param address With the default, Knot gets all queries in the namespace.
 */
export async function startKnot(
  prefix: readonly string[],
  directory: string,
  zone: string,
  records: readonly string[],
  address = LOOPBACK,
) {
  const secret = randomBytes(32).toString('base64');
  // lego resolves the name of the name server through /etc/resolv.conf, so all queries in the namespace must reach Knot.
  const redirect = 'table ip knot { chain output { type nat hook output priority -100; udp dport 53 redirect; }; }';
  if (address === LOOPBACK) await succeed('env', [...prefix, 'nft', '-f', '-'], { input: `${redirect}\n` });
  const head = ['$TTL 1', '@ SOA ns admin 1 60 60 60 1', '@ NS ns', `ns A ${address}`];
  await writeFile(join(directory, `${zone}.zone`), `${[...head, ...records].join('\n')}\n`);
  const configuration = join(directory, 'knot.conf');
  await writeFile(
    configuration,
    `server:
  listen: ${address}@53
  rundir: ${directory}
log:
  - target: stderr
    any: error
database:
  storage: ${directory}
key:
  - id: acme
    algorithm: hmac-sha256
    secret: ${secret}
acl:
  - id: update
    key: acme
    action: update
zone:
  - domain: ${zone}
    storage: ${directory}
    acl: update
`,
  );
  const child = spawn('setpriv', ['--pdeathsig', 'KILL', ...prefix, 'knotd', '-c', configuration], {
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  const exited = once(child, 'exit');
  return {
    secret,
    async stop(): Promise<void> {
      child.kill('SIGKILL');
      await exited;
    },
  };
}
