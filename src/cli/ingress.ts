import { setTimeout as delay } from 'node:timers/promises';
import type { Command } from 'commander';
import type { IngressStatus } from '../api/index.ts';
import { type DaemonAddress, fetchApi } from '../client/index.ts';
import { type Cluster, HEALTH_PATH, ROUTED_INGRESS_ADDRESSES } from '../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from './connection.ts';
import { cliError } from './errors.ts';
import { alignColumns, paint, plural, printable } from './output.ts';

const START_TIMEOUT_MS = 30_000;
const POLL_MS = 200;

/** A node can take this long to try again after a failure, so an earlier problem may be outdated. */
const RETRY_TIMEOUT_MS = 10_000;

/** The exit code of `ruche status` for a degraded cluster. */
const DEGRADED = 2;

/** An option that is absent keeps its setting. `false` comes from a `--no-` option, and restores the default. */
interface EnableFlags {
  readonly nodeLabel?: string | false;
  readonly httpPort?: string;
  readonly httpsPort?: string;
  readonly trustedProxies?: string | false;
  readonly proxyProtocol?: boolean;
}

export function registerIngress(program: Command): void {
  const ingress = program.command('ingress').description('Serve services on domains, over HTTP and HTTPS');
  withConnection(ingress.command('enable'))
    .summary('Start the HTTP proxy, or change its settings')
    .description('Start the HTTP proxy, or change its settings. Options that you omit keep their values')
    .option('--node-label <key=value>', 'Run the proxy only on the nodes with this label')
    .option('--no-node-label', 'Run the proxy on all nodes, as it does at first')
    .option('--http-port <port>', 'Port for HTTP (at first: 80)')
    .option('--https-port <port>', 'Port for HTTPS (at first: 443)')
    .option('--trusted-proxies <ranges>', "Comma-separated load balancers that may report a client's address")
    .option('--no-trusted-proxies', 'Trust no load balancer')
    .option('--proxy-protocol', 'Require the PROXY protocol from trusted proxies')
    .option('--no-proxy-protocol', 'Read X-Forwarded-For from trusted proxies instead')
    .action(async (flags: EnableFlags & ConnectionOptions) => enableIngress(await resolveDaemon(flags), flags));
  withConnection(ingress.command('disable'))
    .description('Stop the HTTP proxy on all nodes. Routes and settings are kept')
    .action(async (flags: ConnectionOptions) => {
      await setLabels(await resolveDaemon(flags), { enabled: false });
      process.stdout.write('The ingress is disabled.\n');
    });
  withConnection(ingress.command('status'))
    .summary('Show the ingress nodes and the routes')
    .description('Show the ingress nodes and the routes. Exits with 2 if a proxy or a route does not work')
    .option('--json', 'Print the status as JSON')
    .action(async (flags: ConnectionOptions & { json?: true }) => {
      const status = await readStatus(await resolveDaemon(flags));
      process.stdout.write(`${flags.json ? JSON.stringify(status, undefined, 2) : formatIngressStatus(status)}\n`);
      if (!isHealthy(status)) process.exitCode = DEGRADED;
    });
  withConnection(ingress.command('ca'))
    .description('Print the certificate of the internal CA, which clients must trust')
    .action(async (flags: ConnectionOptions) => {
      const { CACertificate } = await readStatus(await resolveDaemon(flags));
      if (CACertificate === undefined) throw cliError('ingress-ca-missing');
      process.stdout.write(`${CACertificate.trimEnd()}\n`);
    });
}

const readStatus = (daemon: DaemonAddress) => fetchApi<IngressStatus>(daemon, '/ruche/v1/ingress', { since: '0.3' });

/**
 * Stores the settings, and waits until the proxy runs on all ingress nodes that are up.
 *
 * @throws {RucheError} `ingress-not-running` if it does not. The ingress stays enabled, and the nodes keep trying.
 */
export async function enableIngress(daemon: DaemonAddress, flags: EnableFlags = {}): Promise<void> {
  const before = await readStatus(daemon);
  await setLabels(daemon, {
    enabled: true,
    'node-label': flags.nodeLabel,
    'http-port': flags.httpPort,
    'https-port': flags.httpsPort,
    'trusted-proxies': flags.trustedProxies,
    'proxy-protocol': flags.proxyProtocol,
  });
  await prepareNetwork(daemon, before);
  const { Nodes, HTTPPort, HTTPSPort } = await waitForProxies(daemon);
  const running = Nodes.filter(({ State }) => State === 'running');
  process.stdout.write(
    `The ingress serves ports ${HTTPPort} and ${HTTPSPort} on ${running.length} of ${plural(Nodes.length, 'node')}.\n` +
      `Load balancers can check ${HEALTH_PATH} on port ${HTTPPort}.\n`,
  );
}

/** Changes the `ruche.ingress` labels of the swarm. `false` removes a label, and `undefined` keeps it. */
async function setLabels(
  daemon: DaemonAddress,
  settings: Readonly<Record<string, string | boolean | undefined>>,
): Promise<void> {
  const { Version, Spec } = await fetchApi<Pick<Cluster, 'Version' | 'Spec'>>(daemon, '/swarm');
  const Labels = { ...Spec.Labels };
  for (const [name, value] of Object.entries(settings)) {
    if (value === false) delete Labels[`ruche.ingress.${name}`];
    else if (value !== undefined) Labels[`ruche.ingress.${name}`] = String(value);
  }
  await fetchApi(daemon, `/swarm/update?version=${Version.Index}`, { body: { ...Spec, Labels } });
}

/**
 * Every routed task needs an address on the ingress network, which is small at first, as in Swarm. While the ingress is
 * enabled, the allocator gives a new ingress network a larger subnet. The default network is therefore created again.
 */
async function prepareNetwork(daemon: DaemonAddress, { Enabled, Network }: IngressStatus): Promise<void> {
  if (Network !== undefined) {
    const isSmall = Network.Addresses < ROUTED_INGRESS_ADDRESSES / 2;
    if (Enabled || !Network.Replaceable || !isSmall) return;
    await fetchApi(daemon, `/networks/${Network.ID}`, { method: 'DELETE' });
  }
  await fetchApi(daemon, '/networks/create', { body: { Name: 'ingress', Driver: 'overlay', Ingress: true } });
}

async function waitForProxies(daemon: DaemonAddress): Promise<IngressStatus> {
  const startedAt = performance.now();
  for (;;) {
    const status = await readStatus(daemon);
    const pending = status.Nodes.filter(({ State }) => State === 'starting' || State === 'failing');
    if (status.Problem === undefined && pending.length === 0 && status.CACertificate !== undefined) return status;
    const hasFailed = pending.length > 0 && pending.every(({ State }) => State === 'failing');
    const timeoutMs = hasFailed ? RETRY_TIMEOUT_MS : START_TIMEOUT_MS;
    if (status.Problem !== undefined || performance.now() - startedAt > timeoutMs) {
      const ofNodes = pending.map(({ Name, Problem = 'the proxy has not started yet' }) => `${Name}: ${Problem}`);
      const reasons = status.Problem === undefined ? ofNodes : [status.Problem];
      if (reasons.length === 0) reasons.push('the internal CA has not been created yet');
      throw cliError('ingress-not-running', { reasons: reasons.map(printable) });
    }
    await delay(POLL_MS);
  }
}

function isHealthy({ Enabled, Problem, Nodes, Routes }: IngressStatus): boolean {
  if (!Enabled) return Routes.length === 0;
  return (
    Problem === undefined &&
    Nodes.every(({ State }) => State === 'running') &&
    Routes.every((route) => routeProblem(route) === undefined)
  );
}

function routeProblem({ Tasks, Service, Certificate }: IngressStatus['Routes'][number]): string | undefined {
  return Tasks === 0 ? `no task is ready: run "ruche explain ${Service}"` : Certificate?.Problem;
}

export function formatIngressStatus(status: IngressStatus): string {
  const { Enabled, HTTPPort, HTTPSPort, NodeLabel, TrustedProxies, ProxyProtocol, Problem, Nodes, Routes } = status;
  const section = (title: string, summary: string, rows: readonly (readonly string[])[]) =>
    [`${paint('bold', `${title}:`)} ${summary}`, ...alignColumns(rows).map((row) => `  ${row}`)].join('\n');
  const routeRows = Routes.map((route) => {
    const [scheme, port, defaultPort] = route.Certificate ? ['https', HTTPSPort, 443] : ['http', HTTPPort, 80];
    const url = `${scheme}://${route.Host}${port === defaultPort ? '' : `:${port}`}${route.Path}`;
    const certificate = route.Certificate ? `${route.Certificate.Source} certificate` : 'no TLS';
    const problem = Enabled ? (routeProblem(route) ?? '') : '';
    return [url, `${route.Service}:${route.Port}`, plural(route.Tasks, 'task'), certificate, problem];
  });
  const routes = section('Routes', String(Routes.length), routeRows);
  if (!Enabled) return `${section('Ingress', 'disabled. To start it, run: ruche ingress enable', [])}\n\n${routes}`;
  const notes: string[][] = [];
  if (TrustedProxies.length > 0)
    notes.push([
      `Trusts ${ProxyProtocol ? 'the PROXY protocol' : 'X-Forwarded-For'} from ${TrustedProxies.join(', ')}`,
    ]);
  if (Problem !== undefined) notes.push([Problem]);
  const running = Nodes.filter(({ State }) => State === 'running').length;
  return [
    section('Ingress', `enabled on ports ${HTTPPort} and ${HTTPSPort}`, notes),
    section(
      'Nodes',
      `${running} of ${Nodes.length} running${NodeLabel === undefined ? '' : `, selected by the label ${NodeLabel}`}`,
      Nodes.map((node) => [node.Name, node.Addr, node.State, node.Problem ?? '']),
    ),
    routes,
  ].join('\n\n');
}
