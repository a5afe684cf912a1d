// Several proxies with the same route, certificate and servers, on loopback addresses.

import { type ChildProcess, spawn } from 'node:child_process';
import { chmod, mkdtemp, open, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { AccessLogs } from '../../src/engine/task-logs/index.ts';
import { certificateIssuer } from '../../src/ingress/acme/issuer.ts';
import { IngressProxy } from '../../src/ingress/index.ts';
import { parseProcesses, sendCommand } from '../../src/ingress/runtime-api.ts';
import { systemClock } from '../../src/os/index.ts';
import { succeed, waitFor } from '../../test/support/command.ts';
import { statusOf } from '../../test/support/ingress/client.ts';
import { IngressRecords, NODE_ID } from '../../test/support/ingress/records.ts';
import { extractRelease } from '../../test/support/previous-release.ts';

/** wrk takes the TLS server name from the URL, so the name must resolve. */
const HOST = 'localhost';
const SERVER_ADDRESSES = ['127.0.1.1', '127.0.1.2'];

/** The ports are below the range of outgoing connections. Each proxy uses two, and the servers use the first one. */
const FIRST_PORT = 18_440;

/** The unit of the CPU times in /proc. */
const TICK_MICROSECONDS = 10_000;

/** The work of a proxy depends on the number of headers, so the requests have those of a browser. */
const HEADERS = [
  'User-Agent: Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0',
  'Accept: text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8',
  'Accept-Language: en-US,en;q=0.5',
  'Accept-Encoding: gzip, deflate, br, zstd',
  'Cookie: session=0123456789abcdef0123456789abcdef',
  'Sec-Fetch-Dest: document',
  'Sec-Fetch-Mode: navigate',
  'Sec-Fetch-Site: same-origin',
];

/** The defaults of a daemon. */
const ACCESS_LOG_LIMITS = { maxBytes: 256 * 1024 ** 2, maxAgeMs: 7 * 86_400_000 };

const HAPROXY_DEFAULTS = `global
  maxconn 1000
defaults
  mode http
  timeout connect 2s
  timeout client 1m
  timeout server 1m
`;

interface IngressVersion {
  readonly IngressProxy: typeof IngressProxy;
  readonly IngressRecords: typeof IngressRecords;
}

export interface RunningProxy {
  /** The processes that handle the requests and store their log. */
  readonly pids: readonly number[];
  /** The HTTPS port. */
  readonly port: number;
}

export interface Measurement {
  readonly requestsPerSecond: number;
  /** The CPU time of the proxy for one request, in microseconds. Other load on the machine affects it less than the rate. */
  readonly cpuPerRequest: number;
}

/** Sends HTTPS requests on keep-alive connections. Throws if any of them fails. */
export async function measure({ pids, port }: RunningProxy, seconds: number): Promise<Measurement> {
  const load = [
    '--threads=1',
    '--connections=32',
    `--duration=${seconds}s`,
    ...HEADERS.map((line) => `--header=${line}`),
  ];
  const totalTicks = async () => (await Promise.all(pids.map(cpuTicks))).reduce((sum, ticks) => sum + ticks);
  const ticksBefore = await totalTicks();
  // See `#spawn` for why every process has its own session.
  const output = await succeed('setsid', ['--wait', 'wrk', ...load, `https://${HOST}:${port}/products?page=1`]);
  const ticks = (await totalTicks()) - ticksBefore;
  const [, requests, rate] = /(\d+) requests in.*Requests\/sec:\s+([\d.]+)/s.exec(output) ?? [];
  if (!(Number(requests) > 0) || /Non-2xx|Socket errors/.test(output)) throw new Error(`requests failed: ${output}`);
  return { requestsPerSecond: Number(rate), cpuPerRequest: (ticks * TICK_MICROSECONDS) / Number(requests) };
}

async function cpuTicks(pid: number): Promise<number> {
  // These are the fields 14 and 15 in proc_pid_stat(5).
  const [user, system] = (await readFile(`/proc/${pid}/stat`, 'utf8')).split(' ').slice(13, 15);
  return Number(user) + Number(system);
}

/** Starts the servers and the proxies, and stops them when it is disposed. */
export class Proxies {
  readonly #directory: string;
  readonly #ca: string;
  /** The certificate and its key. */
  readonly #pem: string;
  readonly #children: ChildProcess[] = [];
  readonly #cleanup = new AsyncDisposableStack();

  private constructor(directory: string, ca: string, pem: string) {
    this.#directory = directory;
    this.#ca = ca;
    this.#pem = pem;
  }

  static async create(): Promise<Proxies> {
    const issuer = certificateIssuer(Date);
    const ca = await issuer.createCa();
    const { certificate, privateKey } = await issuer.issue(ca, HOST, 86_400_000);
    const directory = await mkdtemp(join(tmpdir(), 'ruche-bench-ingress-'));
    // Ruche's HAProxy does not run as root.
    await chmod(directory, 0o755);
    const proxies = new Proxies(directory, ca.certificate, `${certificate}\n${privateKey}`);
    await writeFile(join(directory, 'site.pem'), proxies.#pem, { mode: 0o600 });
    // HAProxy is also the server, because it leaves the most CPU time to the proxies.
    await proxies.#startHaproxy(
      'servers.cfg',
      `frontend servers
  bind ${SERVER_ADDRESSES.map((address) => `${address}:${FIRST_PORT}`).join()}
  http-request return status 200 content-type text/plain string ${'x'.repeat(1_000)}
`,
    );
    return proxies;
  }

  startRuche(): Promise<RunningProxy> {
    return this.#startIngress({ IngressProxy, IngressRecords }, FIRST_PORT + 2);
  }

  /** Starts the same proxy with a further route, whose TLS it passes through. */
  startRucheWithPassthrough(): Promise<RunningProxy> {
    const passthrough = { host: 'own-proxy.test', port: 443, tls: 'passthrough' };
    return this.#startIngress({ IngressProxy, IngressRecords }, FIRST_PORT + 12, passthrough);
  }

  /** Starts the proxy of the previous release from its sources, with the current dependencies. */
  async startPreviousRuche(): Promise<RunningProxy> {
    const sources = join(this.#directory, 'previous');
    await extractRelease('0.7.0', sources);
    await symlink(resolve('node_modules'), join(sources, 'node_modules'));
    const modules = ['src/ingress/index.ts', 'test/support/ingress/records.ts'];
    const [ingress, records] = await Promise.all(modules.map((path) => import(join(sources, path))));
    return await this.#startIngress({ ...ingress, ...records }, FIRST_PORT + 10);
  }

  async #startIngress(
    version: IngressVersion,
    port: number,
    otherRoute?: Record<string, string | number>,
  ): Promise<RunningProxy> {
    const directory = join(this.#directory, `ruche-${port}`);
    const records = new version.IngressRecords({ HttpPort: port - 1, HttpsPort: port, AcmeThumbprint: 'T'.repeat(43) });
    records.putService('web', { host: HOST, port: FIRST_PORT });
    if (otherRoute !== undefined) records.putService('other', otherRoute);
    for (const [index, address] of SERVER_ADDRESSES.entries()) records.putTask(`t${index}`, 'web', address);
    const clock = systemClock();
    const log = { info: () => undefined, warn: (fields: object, message: string) => console.error(message, fields) };
    const accessLogs = new AccessLogs({
      directory: `${directory}-access-logs`,
      ...ACCESS_LOG_LIMITS,
      clock,
      log,
    });
    const ingress = new version.IngressProxy({
      directory,
      publishAddresses: ['127.0.0.1'],
      sourceAddress: '127.0.0.1',
      supportsOverlay: true,
      unreachableNodes: () => [],
      accessLogs,
      clock,
      log,
      onReport: () => undefined,
    });
    this.#cleanup.defer(async () => {
      await ingress.leave();
      ingress.close();
      await accessLogs.close();
    });
    ingress.updateCertificates({ put: [{ Host: HOST, Pem: this.#pem }] });
    ingress.update(records.map, NODE_ID);
    await this.#waitForRoute(port);
    const { worker } = parseProcesses(await sendCommand(join(directory, 'sockets/master'), 'show proc'));
    // This process does the daemon's part.
    return { pids: [worker ?? Number.NaN, process.pid], port };
  }

  /** Starts HAProxy with the configuration that its documentation suggests for one site. Only `bare` neither logs nor compresses. */
  async startHandWritten(variant: 'usual' | 'bare'): Promise<RunningProxy> {
    const port = FIRST_PORT + (variant === 'usual' ? 4 : 8);
    // Writing straight to a file is HAProxy's cheapest way to keep a log.
    const usualLines = `  log stdout format raw local0
  option httplog
  compression algo gzip
  compression type text/css text/javascript application/javascript image/svg+xml`;
    const pid = await this.#startHaproxy(
      `${variant}.cfg`,
      `frontend web
  bind 127.0.0.1:${port - 1}
  bind 127.0.0.1:${port} ssl crt site.pem alpn h2,http/1.1
  http-request redirect scheme https unless { ssl_fc }
  http-request set-header X-Forwarded-Proto https
  option forwardfor
${variant === 'usual' ? usualLines : ''}
  use_backend site if { req.hdr(host),field(1,:) -i ${HOST} }
backend site
  balance roundrobin
${SERVER_ADDRESSES.map((address, index) => `  server s${index} ${address}:${FIRST_PORT}\n`).join('')}`,
    );
    await this.#waitForRoute(port);
    return { pids: [pid], port };
  }

  async startTraefik(program: string): Promise<RunningProxy> {
    const port = FIRST_PORT + 6;
    const servers = SERVER_ADDRESSES.map((address) => ({ url: `http://${address}:${FIRST_PORT}` }));
    const routes = {
      http: {
        routers: { site: { rule: `Host(\`${HOST}\`)`, service: 'site', tls: {} } },
        services: { site: { loadBalancer: { servers } } },
      },
      tls: { certificates: [{ certFile: 'site.pem', keyFile: 'site.pem' }] },
    };
    await writeFile(join(this.#directory, 'routes.yml'), JSON.stringify(routes));
    const pid = this.#spawn(program, [
      '--global.checkNewVersion=false',
      '--global.sendAnonymousUsage=false',
      '--accesslog.filepath=traefik.log',
      '--accesslog.bufferingsize=100',
      `--entryPoints.web.address=127.0.0.1:${port}`,
      `--providers.file.filename=${join(this.#directory, 'routes.yml')}`,
    ]);
    await this.#waitForRoute(port);
    return { pids: [pid], port };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const child of this.#children) child.kill('SIGKILL');
    await this.#cleanup.disposeAsync();
    await rm(this.#directory, { recursive: true });
  }

  async #startHaproxy(file: string, sections: string): Promise<number> {
    await writeFile(join(this.#directory, file), HAPROXY_DEFAULTS + sections);
    await using log = await open(join(this.#directory, `${file}.log`), 'a');
    return this.#spawn('haproxy', ['-f', file], log.fd);
  }

  #spawn(program: string, args: readonly string[], output: number | 'ignore' = 'ignore'): number {
    const child = spawn('setpriv', ['--pdeathsig', 'KILL', program, ...args], {
      cwd: this.#directory,
      // The kernel may share CPU time by session, and Ruche's HAProxy has its own.
      detached: true,
      stdio: ['ignore', output, 'inherit'],
    });
    this.#children.push(child);
    return child.pid ?? Number.NaN;
  }

  async #waitForRoute(port: number): Promise<void> {
    const target = { name: HOST, host: '127.0.0.1', port, ca: this.#ca };
    await waitFor(`port ${port} serves the route`, async () => (await statusOf(target)) === 200, 60_000);
  }
}
