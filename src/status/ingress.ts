import { formatList, type Instant, plural } from '../base/index.ts';
import { type DeploymentStatus, type IngressStatus, quoteCommand } from '../contract/index.ts';
import {
  addressUsage,
  canPassChallenges,
  desiredCertificate,
  ingressNetwork,
  missingIngressAddress,
  stackOf,
  workingTasks,
} from '../control/index.ts';
import {
  ACME_ACCOUNT_ID,
  type ClusterProblem,
  certificateId,
  checkedPortOf,
  claimedRoutes,
  closedPortProblem,
  desiredReplicas,
  type HttpRoute,
  hasRouteAddress,
  INGRESS,
  INGRESS_CA_ID,
  isIngressNode,
  isInZone,
  isPassthrough,
  isPrivateName,
  isReady,
  labelValue,
  type Network,
  type Node,
  nameOf,
  needsCertificate,
  type ProxySettings,
  proxySettings,
  proxySettingsKey,
  routeAddressKey,
  type Service,
  serviceModeKind,
} from '../model/index.ts';
import { servicesFor, type View } from '../store/index.ts';
import { dnsZoneStatus } from './dns-zone.ts';
import { floatingAddressStatus } from './floating-address.ts';
import { type CertificateContext, certificateStatus } from './ingress-certificates.ts';
import { describeAuthOutage, errorProblems, hasNoProxy, isUnwantedOutage } from './outages.ts';

type NodeStatus = IngressStatus['Nodes'][number];
type RouteStatus = IngressStatus['Routes'][number];

export interface IngressEnvironment {
  /** The time of day, by which certificates expire. */
  readonly now: Instant;
  /** Returns a hexadecimal digest. */
  readonly sha256: (text: string) => string;
}

/** @param visible The part of `view` that the user may see. Only its routes are listed. */
export function ingressStatus(view: View, visible: View, environment: IngressEnvironment): IngressStatus {
  const spec = view.cluster()?.Spec ?? {};
  const settings = proxySettings(spec);
  const selector = labelValue(spec, 'ruche.ingress.node-label');
  const network = ingressNetwork(view);
  const Nodes = settings === undefined ? [] : nodeStatuses(view, settings, environment);
  const Problem = settings && clusterProblem(network, Nodes);
  const ca = view.get('ingressCa', INGRESS_CA_ID);
  const certificateOf = certificateLookup(view, environment.now);
  const AccessLog = labelValue(spec, 'ruche.ingress.access-log');
  const FloatingAddress = floatingAddressStatus(view);
  const DNSZone = dnsZoneStatus(view);
  const { DNSProvider, ExternalAccount } = view.get('acmeAccount', ACME_ACCOUNT_ID)?.Internal ?? {};
  const defaultHost = settings?.DefaultCertificate;
  const Routes = servicesFor(visible, 'status')
    .flatMap((service) => routeStatuses(view, service, certificateOf))
    .sort((a, b) => a.Host.localeCompare(b.Host) || a.Path.localeCompare(b.Path));
  return {
    Enabled: settings !== undefined,
    HTTPPort: labelValue(spec, 'ruche.ingress.http-port'),
    HTTPSPort: labelValue(spec, 'ruche.ingress.https-port'),
    ...(selector && { NodeLabel: `${selector.key}=${selector.value}` }),
    TrustedProxies: [...(labelValue(spec, 'ruche.ingress.trusted-proxies') ?? [])],
    ProxyProtocol: labelValue(spec, 'ruche.ingress.proxy-protocol'),
    DefaultTLS: labelValue(spec, 'ruche.ingress.default-tls'),
    ACMEDirectory: labelValue(spec, 'ruche.ingress.acme-directory'),
    ...(DNSProvider && { DNSProvider: DNSProvider.Name }),
    ...(ExternalAccount && { ExternalAccount: ExternalAccount.KeyID }),
    ...(defaultHost !== undefined && { DefaultCertificate: defaultCertificateStatus(view, defaultHost) }),
    ...(AccessLog !== undefined && { AccessLog }),
    ...(FloatingAddress && { FloatingAddress }),
    ...(DNSZone && { DNSZone }),
    ...(Problem !== undefined && { Problem }),
    ...(network && { Network: ingressNetworkStatus(view, network) }),
    ...(ca && { CACertificate: ca.Spec.Certificate }),
    Nodes,
    Routes,
  };
}

function defaultCertificateStatus(view: View, Host: string): NonNullable<IngressStatus['DefaultCertificate']> {
  if (view.get('certificate', certificateId(Host)) !== undefined && desiredCertificate(view, Host)) return { Host };
  return {
    Host,
    Problem: `${Host} should provide the default certificate, but no route has a certificate for it: add one, or change --default-certificate`,
  };
}

/** Returns what is wrong with the ingress, for `ruche status`. Nodes that are down are shown elsewhere. */
export function ingressProblems(view: View, visible: View, environment: IngressEnvironment): ClusterProblem[] {
  const { Enabled, Problem, Nodes, Routes, FloatingAddress, DNSZone, DefaultCertificate } = ingressStatus(
    view,
    visible,
    environment,
  );
  if (!Enabled)
    return Array.from(
      Map.groupBy(Routes, ({ Stack }) => Stack),
      ([Stack, routes]) => {
        const hosts = formatList([...new Set(routes.map(({ Host }) => Host))]);
        const Key = `ingress/disabled/${Stack ?? ''}`;
        return {
          Key,
          Message: `no proxy serves ${hosts}: run ${quoteCommand({ Kind: 'enable-ingress' })}`,
          ...(Stack && { Stack }),
        };
      },
    );
  const warnings: ClusterProblem[] = Problem === undefined ? [] : [{ Key: 'ingress', Message: Problem }];
  const failing = Nodes.filter(({ State }) => State === 'failing');
  for (const [problem, nodes] of Map.groupBy(failing, (node) => node.Problem))
    warnings.push({
      Key: 'ingress/proxy',
      Message: `the HTTP proxy is failing on ${formatList(nodes.map(({ Name }) => Name))}: ${problem}`,
    });
  for (const [problem, nodes] of Map.groupBy(Nodes, (node) => node.HealthProblem))
    if (problem !== undefined)
      warnings.push({
        Key: 'ingress/health',
        Message: `the HTTP proxy runs on ${formatList(nodes.map(({ Name }) => Name))}, but ${problem}`,
      });
  for (const Message of FloatingAddress?.Problems ?? []) warnings.push({ Key: 'ingress/floating-address', Message });
  for (const Message of DNSZone?.Problems ?? []) warnings.push({ Key: 'ingress/dns-zone', Message });
  if (DefaultCertificate?.Problem)
    warnings.push({ Key: 'ingress/default-certificate', Message: DefaultCertificate.Problem });
  if (Routes.length > 0 && hasNoProxy(view))
    warnings.push({ Key: 'outage/ingress', Message: 'no node runs the HTTP proxy' });
  const dead = deadRouteProblems(view, Routes);
  const errors = errorProblems(view, visible, environment.now).filter(
    ({ Key }) => !dead.some((other) => other.Key === Key),
  );
  warnings.push(...omittedRouteProblems(Routes), ...dead, ...errors);
  const withTls = Routes.filter(({ Certificate }) => Certificate !== undefined);
  const onePerHost = new Map(withTls.map((each) => [each.Host, each])).values();
  for (const { Host, Stack, Certificate } of onePerHost)
    if (Certificate?.Problem)
      warnings.push({
        Key: `certificate/${Host}`,
        Message: `${Host}: ${Certificate.Problem}`,
        ...(Stack && { Stack }),
      });
  return warnings;
}

function clusterProblem(network: Network | undefined, nodes: readonly NodeStatus[]): string | undefined {
  if (network === undefined)
    return `the HTTP proxy needs the ingress network: run ${quoteCommand({ Kind: 'enable-ingress' })} to create it`;
  if (nodes.length === 0)
    return `no node has the label that selects the ingress nodes: see ${quoteCommand({ Kind: 'inspect-ingress' })}`;
  if (nodes.every(({ State }) => State === 'down')) return 'all ingress nodes are down';
  return undefined;
}

export function ingressNetworkStatus(view: View, network: Network): NonNullable<IngressStatus['Network']> {
  const { IPAM, Options = {}, Labels = {}, EnableIPv6 } = network.Spec;
  const hasSettings =
    (IPAM?.Config ?? []).length > 0 || Object.keys({ ...Options, ...Labels }).length > 0 || EnableIPv6;
  const [user] = view.find('template', 'network', INGRESS);
  return {
    ID: network.ID,
    Addresses: addressUsage(view, network)?.capacity ?? 0,
    Replaceable: !hasSettings && user === undefined,
  };
}

function nodeStatuses(view: View, settings: ProxySettings, { sha256 }: IngressEnvironment): NodeStatus[] {
  const settingsDigest = sha256(proxySettingsKey(settings));
  return [...view.list('node')]
    .filter((node) => isIngressNode(view.cluster()?.Spec, node))
    .map((node) => ({
      ID: node.ID,
      Name: nameOf('node', node) || node.ID,
      Addr: node.Status.Addr ?? '',
      ...proxyState(view, node, settingsDigest),
    }))
    .sort((a, b) => a.Name.localeCompare(b.Name));
}

function proxyState(
  view: View,
  node: Node,
  settingsDigest: string,
): Pick<NodeStatus, 'State' | 'Problem' | 'HealthProblem'> {
  if (node.Status.State !== 'ready') return { State: 'down' };
  const report = node.Description?.Internal?.Proxy;
  const Problem = report?.Problem ?? missingIngressAddress(view, node);
  if (Problem !== undefined) return { State: 'failing', Problem };
  const isCurrent = report?.SettingsDigest === settingsDigest && report.Ports.length > 0;
  const HealthProblem = report?.HealthProblem;
  return { State: isCurrent ? 'running' : 'starting', ...(HealthProblem !== undefined && { HealthProblem }) };
}

/** @param now The time of day. */
export function certificateContext(view: View, now: Instant): CertificateContext {
  const isEnabled = proxySettings(view.cluster()?.Spec) !== undefined;
  return { now, rejections: certificateRejections(view), canOrder: isEnabled && canPassChallenges(view) };
}

/** Returns why an ingress node has rejected the certificate of a host name. */
function certificateRejections(view: View): ReadonlyMap<string, string> {
  const rejections = new Map<string, string>();
  const spec = view.cluster()?.Spec;
  if (proxySettings(spec) === undefined) return rejections;
  for (const node of view.list('node')) {
    if (node.Status.State !== 'ready' || !isIngressNode(spec, node)) continue;
    for (const { Host, Reason } of node.Description?.Internal?.Proxy?.RejectedCertificates ?? [])
      rejections.set(Host, `HAProxy on ${nameOf('node', node)} rejected the certificate: ${Reason}`);
  }
  return rejections;
}

type CertificateLookup = (host: string) => RouteStatus['Certificate'];

/** The status of a certificate depends on all routes of its host name, so it is computed only once for all of them. */
function certificateLookup(view: View, now: Instant): CertificateLookup {
  const context = certificateContext(view, now);
  const known = new Map<string, RouteStatus['Certificate']>();
  return (host) => {
    if (!known.has(host)) known.set(host, certificateStatus(view, host, context));
    return known.get(host);
  };
}

/** Returns one entry for each host name of each route of a service. */
export function routeStatuses(view: View, service: Service, certificateOf: CertificateLookup): readonly RouteStatus[] {
  const Stack = stackOf(service);
  const common = { ServiceID: service.ID, Service: service.Spec.Name ?? '', ...(Stack && { Stack }) };
  const { Withheld = [], Retained = [] } = service.Internal.RouteTransfer ?? {};
  // An address that is retained too only keeps its guard for a while.
  const withheld = new Set(Withheld.filter((address) => !hasRouteAddress(Retained, address)).map(routeAddressKey));
  const omissions = omissionsOf(view, service);
  return claimedRoutes(service).flatMap((route) => {
    const { Hosts, Path, Port, Redirect, BasicAuth, Maintenance } = route;
    const authProblem = describeAuthOutage(view, service, route);
    const Tasks = authProblem === undefined ? workingTasks(view, service, route).length : 0;
    const omission = omissions.get(route.Name);
    const served =
      omission === undefined
        ? { Tasks, ...(Tasks === 0 && { Problem: authProblem ?? describeDeadRoute(view, service, route) }) }
        : { Tasks: 0, Omitted: true, Problem: omission };
    return Hosts.map((Host) => {
      const Certificate = needsCertificate(route) ? certificateOf(Host) : undefined;
      const tls = isPassthrough(route) ? { Passthrough: true } : Certificate && { Certificate };
      const state = withheld.has(routeAddressKey({ Host, Path })) ? WITHHELD : served;
      const options = Redirect?.From.includes(Host)
        ? { RedirectTo: Redirect.To }
        : { ...(BasicAuth !== undefined && { BasicAuth: true }), ...(Maintenance && { Maintenance }) };
      return { Host, Path, Port, ...common, ...options, ...state, ...tls };
    });
  });
}

/** Returns why a proxy has left out routes of a service, by the name of the route. */
function omissionsOf(view: View, { ID }: Service): ReadonlyMap<string, string> {
  const omissions = new Map<string, string>();
  for (const node of view.find('node', 'has', 'omittedRoutes')) {
    if (node.Status.State !== 'ready' || !isIngressNode(view.cluster()?.Spec, node)) continue;
    for (const { Reason, Count, Routes } of node.Description?.Internal?.Proxy?.OmittedRoutes ?? [])
      for (const { ServiceID, Name } of Routes)
        if (ServiceID === ID)
          omissions.set(Name, `the proxy on ${nameOf('node', node)} leaves out ${plural(Count, 'route')}: ${Reason}`);
  }
  return omissions;
}

/** The other service is not named, because a wildcard can belong to another stack. */
const WITHHELD = { Tasks: 0, Withheld: true, Problem: 'its requests go to another service' } as const;

const KEPT_PORT_NOTE = 'if the route still responds, it uses its previous port until the task or the proxy restarts';

function describeDeadRoute(view: View, { ID, Spec }: Service, route: HttpRoute): string {
  if (serviceModeKind(Spec) === 'replicated' && desiredReplicas(Spec) === 0)
    return 'the service is scaled to 0 replicas';
  const refusing = [...view.tasksOfService(ID)].find(
    ({ DesiredState, Status }) =>
      DesiredState === 'running' && Status.Probes?.Ports?.Closed.includes(checkedPortOf(route)),
  );
  const problem = refusing && closedPortProblem(refusing.Status);
  if (refusing === undefined || problem === undefined)
    return `no task is ready: run ${quoteCommand({ Kind: 'explain', Service: Spec.Name ?? '' })}`;
  // Only the proxies know whether they have kept an earlier port of a ready task.
  return isReady(refusing.Status) ? `${problem}; ${KEPT_PORT_NOTE}` : problem;
}

/** Reports whether the requests of a route go to its tasks, and not to another service, the maintenance page or a redirect. */
export function routeNeedsTasks({ Withheld, Maintenance, RedirectTo }: RouteStatus): boolean {
  return !(Withheld || Maintenance || RedirectTo);
}

/** Returns one problem for each stack of which a proxy has left out routes. */
function omittedRouteProblems(routes: readonly RouteStatus[]): ClusterProblem[] {
  const omitted = routes.filter(({ Omitted }) => Omitted);
  return Array.from(
    Map.groupBy(omitted, ({ Stack }) => Stack),
    ([Stack, ofStack]) => {
      const addresses = formatList(ofStack.map(({ Host, Path }) => Host + Path));
      return {
        Key: `outage/omitted/${Stack ?? ''}`,
        Message: `requests for ${addresses} fail, because ${ofStack[0]?.Problem}`,
        ...(Stack && { Stack }),
      };
    },
  );
}

/** Returns one problem for each service that has a route without a working task. */
function deadRouteProblems(view: View, routes: readonly RouteStatus[]): ClusterProblem[] {
  const dead = routes.filter((route) => route.Tasks === 0 && routeNeedsTasks(route) && !route.Omitted);
  return Array.from(
    Map.groupBy(dead, ({ ServiceID }) => ServiceID),
    ([id, ofService]) => {
      const { Service, Stack, Problem } = ofService[0] ?? {};
      const addresses = formatList(ofService.map(({ Host, Path }) => Host + Path));
      const service = view.get('service', id);
      const isDown = service !== undefined && isUnwantedOutage(view, service);
      return {
        Key: `${isDown ? 'outage' : 'route'}/${id}`,
        Message: `no task of ${Service} ${isDown ? 'serves' : 'is known to serve'} ${addresses}: ${Problem}`,
        ...(Stack && { Stack }),
      };
    },
  );
}

/** Returns the URLs of some services' routes, and what keeps a visitor from using them. */
export function urlStatuses(
  view: View,
  services: Iterable<Service>,
  environment: IngressEnvironment,
): Pick<DeploymentStatus, 'URLs' | 'URLProblems'> {
  const settings = proxySettings(view.cluster()?.Spec);
  if (settings === undefined) return { URLs: [] };
  const certificateOf = certificateLookup(view, environment.now);
  const routes = [...services].flatMap((service) => routeStatuses(view, service, certificateOf));
  const nodes = nodeStatuses(view, settings, environment);
  const failing = nodes.find(({ State }) => State === 'failing');
  const proxyProblem =
    clusterProblem(ingressNetwork(view), nodes) ??
    (failing && `the HTTP proxy is failing on ${failing.Name}: ${failing.Problem}`) ??
    floatingAddressStatus(view)?.Problems[0];
  const zone = dnsZoneStatus(view);
  const zoneProblem = ({ Host }: RouteStatus) =>
    zone?.Delegation === 'missing' && isInZone(Host, zone.Name)
      ? `${zone.Name} is not delegated yet: see ${quoteCommand({ Kind: 'inspect-ingress' })}`
      : undefined;
  const URLProblems = routes.flatMap((route) => {
    const URL = urlOf(route, settings);
    const { State, Problem: reason } = route.Certificate ?? {};
    const Message =
      proxyProblem ?? zoneProblem(route) ?? (route.Maintenance ? 'it shows the maintenance page' : route.Problem);
    if (Message !== undefined) return { URL, Message, Pending: false };
    if (reason === undefined) return [];
    return {
      URL,
      Message: `certificate ${State === 'issuing' ? 'pending' : 'problem'}: ${reason}`,
      Pending: State === 'issuing',
    };
  });
  return { URLs: routes.map((route) => urlOf(route, settings)), ...(URLProblems.length > 0 && { URLProblems }) };
}

/** With fewer nodes, the cluster cannot survive the loss of one anyway. */
const MIN_TOLERANT_NODES = 3;

/** Returns a warning if a cluster could survive a server, but nothing is known to lead visitors of these services to another one. */
export function singleServerWarnings(view: View, services: Iterable<Service>): readonly string[] {
  const settings = proxySettings(view.cluster()?.Spec);
  if (settings === undefined || [...view.list('node')].length < MIN_TOLERANT_NODES) return [];
  // Trusted proxies mean that a load balancer chooses the node.
  const { ZoneName, FloatingAddress, TrustedProxies } = settings;
  if (ZoneName !== undefined || FloatingAddress !== undefined || TrustedProxies.length > 0) return [];
  const hosts = [...services].flatMap(claimedRoutes).flatMap(({ Hosts }) => Hosts);
  const publicHosts = [...new Set(hosts)].filter((host) => !isPrivateName(host));
  if (publicHosts.length === 0) return [];
  return [
    `visitors cannot reach ${formatList(publicHosts)} if the server in the DNS record fails. Unless you have a load balancer, run ${quoteCommand({ Kind: 'enable-zone' })}`,
  ];
}

function urlOf({ Host, Path, Certificate, Passthrough }: RouteStatus, { HttpPort, HttpsPort }: ProxySettings): string {
  const [scheme, port, defaultPort] = Certificate || Passthrough ? ['https', HttpsPort, 443] : ['http', HttpPort, 80];
  return `${scheme}://${Host}${port === defaultPort ? '' : `:${port}`}${Path === '/' ? '' : Path}`;
}
