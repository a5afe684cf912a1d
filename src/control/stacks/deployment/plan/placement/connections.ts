/**
 * Warns about services that need each other, but cannot connect. Each check stays silent if the file has another plausible
 * explanation, because a warning about a file that works teaches users to ignore warnings.
 *
 * The Compose translation already checks the host names in variables and commands, where it can name their lines.
 */
import {
  httpRoutes,
  imageReferenceOf,
  isJob,
  isPredefinedNetwork,
  mountsApiSocket,
  type RevisionContent,
  type RevisionService,
  type ServiceSpec,
  taskNetworks,
  usesHostNetwork,
} from '../../../../../model/index.ts';
import { type Finding, finding, type Warning, warning } from '../../../../runtime/write-context.ts';
import { mountsOf } from '../../../../volumes/records/index.ts';
import { nameOfSpec, servicesOfStack, stackOfSpec } from '../../revisions/lookup.ts';
import { dnsNamesOf, settingsOf, wordsOf } from '../../revisions/service-names.ts';
import type { ProposedRevision } from '../proposed-revision.ts';
import { gatewayNamesOf, isLoopbackHost, logAddressOf } from './node-local-calls.ts';
import { isProxy, isProxyBackend, listNames } from './single-host-needs.ts';

/**
 * The most dependencies without a common network that are examined. Each is compared with all services, and a request
 * can have thousands of them.
 */
const MAX_EXAMINED_DEPENDENCIES = 100;

/** Matches the images that are named after a proxy but forward no requests, such as `traefik/whoami`. */
const PROXY_HELPER = /whoami|companion|docker-gen/;

export function connectionFindings(proposed: ProposedRevision): Finding[] {
  const { content, kept } = proposed;
  const warnings = [
    ...dependencyWarnings(content),
    ...sharedNameQuestions(proposed),
    ...proxyWarnings(content),
    ...logAddressWarnings(content),
  ];
  return warnings.filter(({ subject }) => !kept?.has(subject));
}

/** Returns the IDs of the networks on which a service can reach others by name. */
function networksOf(spec: ServiceSpec): string[] {
  return taskNetworks(spec).flatMap(({ Target = '' }) => (isPredefinedNetwork(Target) ? [] : Target));
}

function shareNetwork(a: ServiceSpec, b: ServiceSpec): boolean {
  return !new Set(networksOf(a)).isDisjointFrom(new Set(networksOf(b)));
}

function aliasesOn(spec: ServiceSpec, network: string): string[] {
  return taskNetworks(spec).flatMap(({ Target, Aliases = [] }) => (Target === network ? Aliases : []));
}

/**
 * Asks if a service joins an external network under a name that another stack has there, and a third one may be using it. A staging
 * copy would then get requests for production. The message names no other stack, because the user may not be allowed to see it.
 */
function sharedNameQuestions({ view, stack, content }: ProposedRevision): Finding[] {
  const live = servicesOfStack(view, stack);
  return content.Networks.filter(({ Spec }) => Spec === undefined).flatMap(({ ID, Name }) => {
    const added = content.Services.flatMap(({ Spec }) => {
      const before = aliasesOn(live.get(nameOfSpec(Spec))?.Spec ?? {}, ID);
      return aliasesOn(Spec, ID).flatMap((alias) =>
        before.includes(alias) ? [] : { service: nameOfSpec(Spec), alias },
      );
    });
    if (added.length === 0) return [];
    const services = Array.from(view.list('service'), ({ Spec }) => Spec);
    const others = services.filter((spec) => stackOfSpec(spec) !== stack && networksOf(spec).includes(ID));
    const claims = others.flatMap((spec) => aliasesOn(spec, ID).map((alias) => ({ alias, owner: stackOfSpec(spec) })));
    const claimsByAlias = Map.groupBy(claims, ({ alias }) => alias);
    const stackCount = new Set(others.map(stackOfSpec)).size;
    return added.flatMap(({ service, alias }) => {
      const ownerCount = new Set(claimsByAlias.get(alias)?.map(({ owner }) => owner)).size;
      if (ownerCount === 0 || ownerCount === stackCount) return [];
      const message = `another stack also has the name ${alias} on the network ${Name}, so clients of other stacks that use it will reach ${service} too; let them use full names such as STACK_${alias}, or rename the service`;
      return finding('question', 'shared-name', service, message);
    });
  });
}

function dependencyWarnings({ Services, Networks }: RevisionContent): Warning[] {
  const byName = new Map(Services.map(({ Spec }) => [nameOfSpec(Spec), Spec]));
  const hasNetwork = (spec: ServiceSpec) => networksOf(spec).length > 0;
  const separated = Services.filter(({ Spec }) => hasNetwork(Spec)).flatMap((client) =>
    client.DependsOn.flatMap(({ Service }) => byName.get(Service) ?? [])
      .filter((server) => !isJob(server) && hasNetwork(server) && !shareNetwork(client.Spec, server))
      .map((server) => ({ client, server })),
  );
  return separated
    .slice(0, MAX_EXAMINED_DEPENDENCIES)
    .filter(
      ({ client, server }) => !hasOtherChannel(client.Spec, server) && !isUsedIndirectly(client, server, Services),
    )
    .map(({ client: { Spec }, server }) => {
      const network = Networks.find(({ ID }) => networksOf(Spec).includes(ID));
      const message = `${Spec.Name} depends on ${server.Name}, but they share no network, so it cannot connect; put both on one network, such as ${network?.Name}`;
      return warning('setting', nameOfSpec(Spec), message);
    });
}

/** Reports whether two services can work together through a node's ports, a route, the API socket or shared files. */
function hasOtherChannel(client: ServiceSpec, server: ServiceSpec): boolean {
  const isPublished = (server.EndpointSpec?.Ports ?? []).length > 0 || httpRoutes(server.Labels ?? {}).length > 0;
  // A file that both only read, such as /etc/localtime, passes nothing between them.
  const sharesFiles = mountsOf(client).some((own) =>
    mountsOf(server).some((other) => own.Source && own.Source === other.Source && !(own.ReadOnly && other.ReadOnly)),
  );
  return isPublished || isProxyBackend(server) || sharesFiles || [client, server].some(mountsApiSocket);
}

/**
 * Reports whether a service uses its dependency only through another service. For example, a proxy often waits for a
 * database that only the application behind it uses. Such a dependency only orders their starts, and needs no common
 * network.
 */
function isUsedIndirectly(client: RevisionService, server: ServiceSpec, stack: readonly RevisionService[]): boolean {
  const dependsOn = ({ DependsOn }: RevisionService, { Name }: ServiceSpec) =>
    DependsOn.some(({ Service }) => Service === Name);
  const namesServer = (spec: ServiceSpec) => wordsOf(spec).some((word) => dnsNamesOf(server).includes(word));
  return stack
    .filter(({ Spec }) => shareNetwork(Spec, client.Spec) && shareNetwork(Spec, server))
    .some((middle) => dependsOn(client, middle.Spec) || dependsOn(middle, server) || namesServer(middle.Spec));
}

/**
 * Warns about a service whose labels ask the project's reverse proxy for a route, although the proxy cannot reach it.
 *
 * A proxy on the host's network needs no common network. Its node has a route to its own tasks on every network that is
 * not internal, and the plan keeps the backends on that node.
 */
function proxyWarnings({ Services, Networks }: RevisionContent): Warning[] {
  const specs = Services.map(({ Spec }) => Spec);
  const proxies = specs.filter((spec) => isProxy(spec) && !PROXY_HELPER.test(imageReferenceOf(spec)));
  if (!proxies.some((proxy) => reachesApiSocket(proxy, specs))) return [];
  const external = Networks.filter(({ Spec }) => Spec === undefined).map(({ ID }) => ID);
  const internal = Networks.filter(({ Spec }) => Spec?.Internal).map(({ ID }) => ID);
  const hasHostProxy = proxies.some(usesHostNetwork);
  const isServed = (backend: ServiceSpec) => {
    const networks = networksOf(backend);
    // A proxy of another stack can be on an external network, and a label can give any address.
    const labels = Object.keys(backend.TaskTemplate?.ContainerSpec?.Labels ?? {});
    const mayBeElsewhere = networks.some((id) => external.includes(id)) || labels.some((key) => key.endsWith('.url'));
    if (networks.length === 0 || mayBeElsewhere) return true;
    if (hasHostProxy && networks.some((id) => !internal.includes(id))) return true;
    return proxies.some((proxy) => shareNetwork(proxy, backend));
  };
  const advice = hasHostProxy
    ? ", and the host's network does not reach an internal one; add it to a network that is not internal"
    : '; put both on one network';
  return specs
    .filter((spec) => isProxyBackend(spec) && !isServed(spec))
    .map((backend) => {
      const message = `${backend.Name} announces itself to a proxy, but shares no network with ${listNames(proxies)}${advice}`;
      return warning('setting', nameOfSpec(backend), message);
    });
}

/** Reports whether a service mounts the API socket, or has the address of a service that passes on requests to it. */
function reachesApiSocket(spec: ServiceSpec, stack: readonly ServiceSpec[]): boolean {
  if (mountsApiSocket(spec)) return true;
  const settings = settingsOf(spec);
  const relayNames = stack.filter(mountsApiSocket).flatMap(dnsNamesOf);
  return relayNames.some((name) => settings.includes(`tcp://${name}:`));
}

function logAddressWarnings({ Services }: RevisionContent): Warning[] {
  const specs = Services.map(({ Spec }) => Spec);
  return specs.flatMap((spec) => {
    const address = logAddressOf(spec);
    if (address === undefined || 'path' in address || isLoopbackHost(address.host)) return [];
    // A name with a dot may also exist in the node's DNS.
    const isService = !address.host.includes('.') && specs.some((other) => dnsNamesOf(other).includes(address.host));
    if (!isService && !gatewayNamesOf(spec).includes(address.host)) return [];
    const message = `${spec.Name} sends its logs to ${address.host}, but the node connects for the log driver, and cannot resolve that name; publish the collector's port, and use 127.0.0.1`;
    return warning('setting', nameOfSpec(spec), message);
  });
}
