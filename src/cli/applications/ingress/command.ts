import { setTimeout as delay } from 'node:timers/promises';
import type { Command } from 'commander';
import { formatList, plural } from '../../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { type CertificateStatus, type IngressStatus, v1 } from '../../../contract/index.ts';
import {
  type Cluster,
  COMMAND,
  commandLine,
  commandOf,
  errorPageType,
  HEALTH_PATH,
  parseAddress,
  parsePrefix,
  prefixContains,
  quoteCommand,
} from '../../../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../../shared/connection.ts';
import { PROBLEM_STATUS } from '../../shared/exit-status.ts';
import {
  describeCertificateSource,
  describeDefaultTls,
  POLL_MS,
  readStatus,
  START_TIMEOUT_MS,
  waitForProxies,
} from '../../shared/ingress-status.ts';
import { readTextOrStdin } from '../../shared/input-files.ts';
import {
  alignColumns,
  formatUtcTime,
  paint,
  printable,
  printResult,
  writeError,
  writeOutput,
} from '../../shared/output.ts';
import { applicationCliError } from '../errors.ts';
import { type AcmeFlags, updateAcmeAccount } from './acme.ts';
import { describeZone, nameServerIds, STALE_DELEGATION_ADVICE, waitForNameServers } from './zone.ts';

/** A second holder of the floating address shows within this time. */
const HOLDER_STABLE_MS = 4_000;

/** Most orders end within three minutes, but others may be ahead of it. */
const RENEWAL_TIMEOUT_MS = 300_000;
const RENEWAL_POLL_MS = 1_000;

/** An option that is absent keeps its setting. `false` comes from a `--no-` option, and restores the default. */
interface EnableFlags extends AcmeFlags {
  readonly nodeLabel?: string | false;
  readonly httpPort?: string;
  readonly httpsPort?: string;
  readonly floatingAddress?: string | false;
  readonly dnsZone?: string | false;
  readonly dnsServers?: string;
  readonly trustedProxies?: string | false;
  readonly proxyProtocol?: boolean;
  readonly defaultTls?: string;
  readonly acmeDirectory?: string | false;
  readonly acmeEmail?: string | false;
  readonly acmeCa?: string | false;
  readonly defaultCertificate?: string | false;
  readonly errorPage?: string | false;
  readonly accessLog?: string | false;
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
    .option('--floating-address <address>', 'Keep this unused IPv4 address on one working ingress node')
    .option('--no-floating-address', 'Use no floating address, as at first')
    .option('--dns-zone <zone>', 'Answer DNS queries for this subdomain with the addresses of the healthy proxies')
    .option('--no-dns-zone', 'Serve no DNS zone, as at first')
    .option('--dns-servers <nodes>', 'Comma-separated name servers of the zone (at first: three ingress nodes)')
    .option('--trusted-proxies <ranges>', "Comma-separated load balancers that may report a client's address")
    .option('--no-trusted-proxies', 'Trust no load balancer')
    .option('--proxy-protocol', 'Require the PROXY protocol from trusted proxies')
    .option('--no-proxy-protocol', 'Read X-Forwarded-For from trusted proxies instead')
    .option(
      '--default-tls <source>',
      'Certificates of routes that name none: acme or internal (at first: acme, but internal in a lab)',
    )
    .option('--acme-directory <url>', 'Directory URL of the ACME CA')
    .option('--no-acme-directory', "Use Let's Encrypt, as at first")
    .option('--acme-email <address>', 'Contact address for the ACME CA')
    .option('--no-acme-email', 'Send no contact address')
    .option('--acme-ca <file>', 'Root certificates of a private ACME server, in PEM format')
    .option('--no-acme-ca', 'Verify the ACME server against the public CAs')
    .option('--acme-eab-id <id>', 'Key ID of the external account binding, if the ACME CA requires one')
    .option('--acme-eab-key-file <file>', 'File with the HMAC key of the external account binding')
    .option('--no-acme-eab-id', 'Use no external account binding, as at first')
    .option('--dns-provider <name>', 'Validate wildcards and private hosts with this DNS provider of lego')
    .option('--dns-credentials <file>', "With --dns-provider: file with the provider's variables, as NAME=VALUE")
    .option('--dns-resolvers <addresses>', 'With --dns-provider: comma-separated DNS servers that see the public zone')
    .option('--no-dns-provider', 'Forget the DNS provider and its credentials')
    .option(
      '--default-certificate <host>',
      'Serve the certificate of this host name to clients without a known server name',
    )
    .option('--no-default-certificate', 'Serve those clients an untrusted certificate, as at first')
    .option('--error-page <file>', "HTML template for the proxy's errors and for maintenance")
    .option('--no-error-page', 'Use the built-in page, as at first')
    .option(
      '--access-log <target>',
      "Log requests (on, as at first), and also to each node's syslog or journal (local) or to udp://IP:PORT",
    )
    .option('--no-access-log', 'Log no requests')
    .action(async (flags: EnableFlags & ConnectionOptions) => enableIngress(await resolveDaemon(flags), flags));
  withConnection(ingress.command('disable'))
    .description('Stop the HTTP proxy on all nodes. Routes and settings are kept')
    .action(async (flags: ConnectionOptions) => {
      const daemon = await resolveDaemon(flags);
      const { DNSZone } = await readStatus(daemon);
      await setLabels(daemon, { enabled: false });
      writeOutput('The ingress is disabled.\n');
      if (DNSZone !== undefined) writeOutput(STALE_DELEGATION_ADVICE);
    });
  withConnection(ingress.command('status'))
    .summary('Show the ingress nodes and the routes')
    .description('Show the ingress nodes and the routes. Exits with 2 if a proxy or a route does not work')
    .option('--json', 'Print the status as JSON')
    .action(async (flags: ConnectionOptions & { json?: true }) => {
      const status = await readStatus(await resolveDaemon(flags));
      printResult(flags, status, formatIngressStatus(status));
      if (!isHealthy(status)) process.exitCode = PROBLEM_STATUS;
    });
  withConnection(ingress.command('renew'))
    .summary('Get a new certificate for a host name now')
    .description(
      "Get a new certificate for a host name now, and wait for it. Each attempt counts toward the CA's rate limits",
    )
    .argument('<host>', 'Host name of a route')
    .action(async (host: string, flags: ConnectionOptions) => renewCertificate(await resolveDaemon(flags), host));
  withConnection(ingress.command('ca'))
    .description('Print the certificate of the internal CA, which clients must trust')
    .action(async (flags: ConnectionOptions) => {
      const { CACertificate } = await readStatus(await resolveDaemon(flags));
      if (CACertificate === undefined) throw applicationCliError('ingress-ca-missing');
      writeOutput(`${CACertificate.trimEnd()}\n`);
    });
}

/**
 * Stores the settings, and waits until the proxy runs on all ingress nodes that are up.
 *
 * @throws {RucheError} `ingress-not-running` if it does not. The ingress stays enabled, and the nodes keep trying.
 */
async function startIngress(daemon: DaemonAddress, before: IngressStatus, flags: EnableFlags): Promise<IngressStatus> {
  const hasZone = flags.dnsZone === undefined ? before.DNSZone !== undefined : flags.dnsZone !== false;
  if (flags.dnsServers !== undefined && !hasZone) throw applicationCliError('dns-zone-missing');
  const labels = {
    enabled: true,
    'node-label': flags.nodeLabel,
    'http-port': flags.httpPort,
    'https-port': flags.httpsPort,
    'floating-address': flags.floatingAddress,
    'dns-zone': flags.dnsZone,
    'dns-servers': flags.dnsServers === undefined ? undefined : await nameServerIds(daemon, flags.dnsServers),
    'trusted-proxies': flags.trustedProxies,
    'proxy-protocol': flags.proxyProtocol,
    'default-tls': flags.defaultTls,
    'acme-directory': flags.acmeDirectory,
    'acme-email': flags.acmeEmail,
    'acme-ca': typeof flags.acmeCa === 'string' ? await readTextOrStdin(flags.acmeCa) : flags.acmeCa,
    'access-log': flags.accessLog === false ? 'off' : flags.accessLog,
    'default-certificate': flags.defaultCertificate,
    'error-page': typeof flags.errorPage === 'string' ? await readErrorPage(flags.errorPage) : flags.errorPage,
  };
  // The credentials come first, because the labels can start orders.
  await updateAcmeAccount(daemon, flags);
  await setLabels(daemon, labels);
  return await waitForProxies(daemon);
}

/** Like `startIngress`, and prints the result. */
export async function enableIngress(daemon: DaemonAddress, flags: EnableFlags = {}): Promise<void> {
  const before = await readStatus(daemon);
  const status = await startIngress(daemon, before, flags);
  const { Nodes, HTTPPort, HTTPSPort } = status;
  const running = Nodes.filter(({ State }) => State === 'running');
  writeOutput(
    `The ingress serves ports ${HTTPPort} and ${HTTPSPort} on ${running.length} of ${plural(Nodes.length, 'node')}.\n` +
      `Load balancers can check ${HEALTH_PATH} on port ${HTTPPort}.\n` +
      `${describeCertificateSource(status)}\n`,
  );
  for (const warning of settingWarnings(status)) writeError(`Warning: ${printable(warning)}\n`);
  if (flags.dnsZone === false) writeOutput(STALE_DELEGATION_ADVICE);
  if (status.DNSZone !== undefined) await waitForNameServers(daemon);
  if (status.FloatingAddress === undefined) return;
  await waitForHolder(daemon, before.FloatingAddress?.Address);
  const { FloatingURL } = await fetchApi(daemon, v1('GET /endpoint'));
  if (FloatingURL !== undefined)
    writeOutput(`This link to the dashboard survives the failure of a manager: ${FloatingURL}/ui/\n`);
}

async function readErrorPage(file: string): Promise<string> {
  const page = errorPageType.parse(await readTextOrStdin(file));
  if (page === undefined) throw applicationCliError('error-page-invalid', { file, expected: errorPageType.expected });
  return page;
}

/**
 * Waits until one node has held the floating address for a while. Several holders would take the traffic from each other, so
 * a new address that gets them is taken back.
 *
 * @param previousAddress The floating address that the cluster had before this command.
 */
async function waitForHolder(daemon: DaemonAddress, previousAddress: string | undefined): Promise<void> {
  writeError('Waiting for a node to take the floating address.\n');
  const startedAt = performance.now();
  let lastProblemAt = startedAt;
  for (;;) {
    const { FloatingAddress } = await readStatus(daemon);
    if (FloatingAddress === undefined) return;
    const { Address, Holders, Problems } = FloatingAddress;
    if (Problems.length > 0) lastProblemAt = performance.now();
    if (lastProblemAt - startedAt > START_TIMEOUT_MS) {
      const reasons = Problems.map(printable);
      if (Holders.length < 2 || Address === previousAddress)
        throw applicationCliError('floating-address-failing', { reasons });
      await setLabels(daemon, { 'floating-address': previousAddress ?? false });
      throw applicationCliError('floating-address-split', { reasons });
    }
    if (performance.now() - lastProblemAt > HOLDER_STABLE_MS) {
      writeOutput(`${printable(`${Holders[0]} holds ${Address}`)}. Point your DNS records to this address.\n`);
      return;
    }
    await delay(POLL_MS);
  }
}

function settingWarnings(status: IngressStatus): readonly string[] {
  return trustWarnings(status).concat(status.DefaultCertificate?.Problem ?? []);
}

/** The connections of a container come from the address of its node, so trusting a node trusts all its containers. */
function trustWarnings({ TrustedProxies, Nodes }: IngressStatus): readonly string[] {
  const ranges = TrustedProxies.map((range) => parsePrefix(range));
  const trusted = Nodes.filter(({ Addr }) => ranges.some((range) => prefixContains(range, parseAddress(Addr))));
  if (trusted.length === 0) return [];
  const named = trusted.filter(({ Addr }) => TrustedProxies.includes(`${Addr}/${Addr.includes(':') ? 128 : 32}`));
  const names = formatList((named.length > 0 ? named : trusted).map(({ Name }) => Name));
  if (named.length === 0)
    return [
      `a range does not make ${names} a trusted proxy: if a load balancer runs on a node, list that single address`,
    ];
  return [
    `the trusted proxies include ${names}, so any container there can claim any client address: list only the addresses of your load balancers`,
  ];
}

async function renewCertificate(daemon: DaemonAddress, host: string): Promise<void> {
  const failure = (reason: string) =>
    applicationCliError('ingress-renewal-failed', { host, reason: printable(reason) });
  if (!(await readStatus(daemon)).Enabled)
    throw failure(`the ingress is disabled; run ${quoteCommand({ Kind: 'enable-ingress' })}`);
  await fetchApi(daemon, v1('POST /ingress/certificates/{id}/renew', { id: host }));
  writeError(`Waiting for the certificate of ${host}. The cluster continues if you interrupt this command.\n`);
  const deadline = performance.now() + RENEWAL_TIMEOUT_MS;
  while (performance.now() < deadline) {
    const { Routes } = await readStatus(daemon);
    const certificate = Routes.find((route) => route.Host === host && route.Certificate)?.Certificate;
    if (certificate === undefined) throw failure('its route was removed');
    if (certificate.State === 'failing') throw failure(certificate.Problem ?? '');
    if (certificate.State === 'valid') {
      writeOutput(`${host} has a new ${describeCertificate(certificate)}.\n`);
      return;
    }
    await delay(RENEWAL_POLL_MS);
  }
  throw failure(`the cluster is still trying; see ${quoteCommand({ Kind: 'inspect-ingress' })}`);
}

function describeCertificate({ Source, ExpiresAt }: CertificateStatus): string {
  return `${Source} certificate${ExpiresAt === undefined ? '' : ` until ${formatUtcTime(ExpiresAt)}`}`;
}

/** Explains each host name whose certificate needs attention. The reasons are too long for a column. */
function certificateProblems(routes: IngressStatus['Routes']): readonly (readonly string[])[] {
  const byHost = new Map(
    routes.flatMap(({ Host, Certificate }) => (Certificate ? [[Host, Certificate] as const] : [])),
  );
  return [...byHost].flatMap(([host, { Problem, RetryAt }]) => {
    if (Problem === undefined) return [];
    if (RetryAt === undefined) return [[`${host}: ${Problem}`]];
    const waitMinutes = Math.max(0, Math.ceil((Date.parse(RetryAt) - Date.now()) / 60_000));
    const next = waitMinutes === 0 ? 'is due' : `is in ${plural(waitMinutes, 'minute')}`;
    return [
      [`${host}: ${Problem}`],
      [`  The next attempt ${next}. To try now, run: ${commandLine(COMMAND.ingressRenew, host)}`],
    ];
  });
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
  const query = `version=${Version.Index}&prepareIngress=${settings.enabled === true}`;
  await fetchApi(daemon, `/swarm/update?${query}`, { body: { ...Spec, Labels } });
}

function isHealthy(status: IngressStatus): boolean {
  const { Enabled, Problem, Nodes, Routes, FloatingAddress, DNSZone, DefaultCertificate } = status;
  if (!Enabled) return Routes.length === 0;
  return (
    Problem === undefined &&
    DefaultCertificate?.Problem === undefined &&
    (FloatingAddress?.Problems ?? []).length === 0 &&
    (DNSZone?.Problems ?? []).length === 0 &&
    Nodes.every(({ State, HealthProblem }) => State === 'running' && HealthProblem === undefined) &&
    Routes.every(
      ({ Tasks, Withheld, Maintenance, RedirectTo }) => Tasks > 0 || Withheld || Maintenance || RedirectTo,
    ) &&
    Routes.every(({ Omitted, Certificate }) => !Omitted && Certificate?.Problem === undefined)
  );
}

function routeProblem({
  Tasks,
  Service,
  Problem,
  Certificate,
  Maintenance,
  RedirectTo,
  Omitted,
}: IngressStatus['Routes'][number]): string | undefined {
  if (Omitted) return Problem;
  if (Maintenance) return 'in maintenance';
  if (Tasks === 0 && RedirectTo === undefined)
    return Problem ?? `no task is ready: run ${quoteCommand({ Kind: 'explain', Service })}`;
  return Certificate?.State === 'valid' ? undefined : Certificate?.State;
}

function formatIngressStatus(status: IngressStatus): string {
  const { Enabled, HTTPPort, HTTPSPort, NodeLabel, TrustedProxies, ProxyProtocol, Problem, Nodes, Routes } = status;
  const section = (title: string, summary: string, rows: readonly (readonly string[])[]) =>
    [`${paint('bold', `${title}:`)} ${summary}`, ...alignColumns(rows).map((row) => `  ${row}`)].join('\n');
  const routeRows = Routes.map((route) => {
    const [scheme, port, defaultPort] =
      route.Certificate || route.Passthrough ? ['https', HTTPSPort, 443] : ['http', HTTPPort, 80];
    const url = `${scheme}://${route.Host}${port === defaultPort ? '' : `:${port}`}${route.Path}`;
    const withoutCertificate = route.Passthrough ? 'TLS by the service' : 'no TLS';
    const certificate = route.Certificate ? describeCertificate(route.Certificate) : withoutCertificate;
    const problem = Enabled ? (routeProblem(route) ?? '') : '';
    if (route.RedirectTo !== undefined) return [url, `redirects to ${route.RedirectTo}`, '', certificate, problem];
    const target = `${route.Service}:${route.Port}${route.BasicAuth ? ' (password)' : ''}`;
    return [url, target, plural(route.Tasks, 'task'), certificate, problem];
  });
  const routes = section('Routes', String(Routes.length), routeRows);
  if (!Enabled)
    return `${section('Ingress', `disabled. To start it, run: ${commandOf({ Kind: 'enable-ingress' })}`, [])}\n\n${routes}`;
  const notes = [[describeDefaultTls(status)]];
  if (status.FloatingAddress !== undefined) {
    const { Address, Holders, Problems } = status.FloatingAddress;
    notes.push([`Floating address: ${Address}, held by ${Holders.length === 0 ? 'no node' : formatList(Holders)}`]);
    for (const problem of Problems) notes.push([`Warning: ${problem}`]);
  }
  if (status.DNSProvider !== undefined) notes.push([`DNS provider: ${status.DNSProvider}`]);
  if (status.ExternalAccount !== undefined) notes.push([`External account binding: ${status.ExternalAccount}`]);
  if (status.DefaultCertificate !== undefined) notes.push([`Default certificate: ${status.DefaultCertificate.Host}`]);
  if (status.AccessLog !== undefined) notes.push([`Access log: ${status.AccessLog}`]);
  if (TrustedProxies.length > 0)
    notes.push([
      `Trusts ${ProxyProtocol ? 'the PROXY protocol' : 'X-Forwarded-For'} from ${TrustedProxies.join(', ')}`,
    ]);
  for (const warning of settingWarnings(status)) notes.push([`Warning: ${warning}`]);
  if (Problem !== undefined) notes.push([Problem]);
  const running = Nodes.filter(({ State }) => State === 'running').length;
  const problems = certificateProblems(Routes);
  const zone = status.DNSZone && describeZone(status.DNSZone);
  return [
    section('Ingress', `enabled on ports ${HTTPPort} and ${HTTPSPort}`, notes),
    section(
      'Nodes',
      `${running} of ${Nodes.length} running${NodeLabel === undefined ? '' : `, selected by the label ${NodeLabel}`}`,
      Nodes.map((node) => [node.Name, node.Addr, node.State, node.Problem ?? node.HealthProblem ?? '']),
    ),
    ...(zone
      ? [
          section(
            'DNS zone',
            zone.summary,
            zone.lines.map((line) => [line]),
          ),
        ]
      : []),
    routes,
    ...(problems.length > 0 ? [section('Certificates', 'some need attention', problems)] : []),
  ].join('\n\n');
}
