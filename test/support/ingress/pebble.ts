import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { certificateIssuer } from '../../../src/ingress/acme/issuer.ts';
import { succeed, waitFor } from '../command.ts';

const ACME_PORT = 14_000;
const MANAGEMENT_PORT = 15_000;
const DNS_MANAGEMENT_PORT = 8_055;
const DNS_ADDRESS = '127.0.0.1:8053';

interface PebbleOptions {
  /** The address and the port of another DNS server for the CA. */
  readonly dnsServer?: string;
  /** By default, Pebble skips the validation of half of all renewals. */
  readonly validatesEachOrder?: boolean;
  /** HMAC keys by their ID. If they are given, the CA requires an external account binding. */
  readonly externalAccounts?: Readonly<Record<string, string>>;
}

export type Pebble = Awaited<ReturnType<typeof startPebble>>;

/**
 * Starts Let's Encrypt's test CA and its DNS server, which knows no name at first. The CA validates on port 80.
 *
 * @param prefix The command that enters the network namespace that has `address`.
 */
export async function startPebble(
  prefix: readonly string[],
  address: string,
  validitySeconds: number,
  { dnsServer = DNS_ADDRESS, externalAccounts, validatesEachOrder = false }: PebbleOptions = {},
) {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-pebble-'));
  const file = async (name: string, content: string) => {
    await writeFile(join(directory, name), content);
    return join(directory, name);
  };
  const issuer = certificateIssuer(Date);
  const serverRoot = await issuer.createCa();
  const server = await issuer.issue(serverRoot, address, 3_600_000);
  const pebble = {
    listenAddress: `${address}:${ACME_PORT}`,
    managementListenAddress: `${address}:${MANAGEMENT_PORT}`,
    certificate: await file('server.pem', server.certificate),
    privateKey: await file('server.key', server.privateKey),
    httpPort: 80,
    certificateValidityPeriod: validitySeconds,
    externalAccountBindingRequired: externalAccounts !== undefined,
    externalAccountMACKeys: externalAccounts,
  };
  const children: ChildProcess[] = [];
  const start = (...command: string[]) => {
    const env = {
      PATH: process.env.PATH,
      PEBBLE_VA_NOSLEEP: '1',
      ...(validatesEachOrder && { PEBBLE_AUTHZREUSE: '0' }),
    };
    const child = spawn('setpriv', ['--pdeathsig', 'KILL', ...prefix, ...command], {
      env,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    children.push(child);
    return child;
  };
  const unused = ['-http01=', '-https01=', '-tlsalpn01=', '-defaultIPv4=', '-defaultIPv6='];
  start('pebble-challtestsrv', `-dns01=${DNS_ADDRESS}`, ...unused).stdout.resume();
  const ca = start('pebble', '-dnsserver', dnsServer, '-config', await file('pebble.json', JSON.stringify({ pebble })));
  const log = createInterface(ca.stdout);
  const serverRootFile = await file('root.pem', serverRoot.certificate);
  const rootUrl = `https://${address}:${MANAGEMENT_PORT}/roots/0`;
  const fetchRoot = () =>
    succeed('env', [...prefix, 'curl', '-fsS', '--noproxy', '*', '--cacert', serverRootFile, rootUrl]);
  const changeDns = (action: string, body: object) =>
    fetch(`http://${address}:${DNS_MANAGEMENT_PORT}/${action}`, { method: 'POST', body: JSON.stringify(body) });
  return {
    directoryUrl: `https://${address}:${ACME_PORT}/dir`,
    /** The file of the root that verifies the connection to the CA. */
    serverRootFile,
    /** The root of the certificates that the CA issues. */
    root: await waitFor('Pebble is listening', () => fetchRoot().catch(() => undefined), 120_000),
    async setAddresses(host: string, addresses: readonly string[]): Promise<void> {
      await changeDns('clear-a', { host });
      await changeDns('add-a', { host, addresses });
    },
    /** Freezes the CA as soon as it has accepted an order. Resolves with a function that lets it continue. */
    pauseAtNextOrder: () =>
      new Promise<() => void>((resolve) => {
        const onLine = (line: string) => {
          if (!line.includes('Added order')) return;
          log.off('line', onLine);
          ca.kill('SIGSTOP');
          resolve(() => void ca.kill('SIGCONT'));
        };
        log.on('line', onLine);
      }),
    async stop(): Promise<void> {
      for (const child of children) child.kill('SIGKILL');
      await rm(directory, { recursive: true });
    },
  };
}
