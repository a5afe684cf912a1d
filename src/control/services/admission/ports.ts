import { formatList } from '../../../base/index.ts';
import {
  COMMAND,
  databaseOf,
  describeExposure,
  type ExposedPort,
  explicitPortLine,
  exposedPorts,
  exposureOf,
  hasHttpRoutes,
  labelValue,
  type PortConfig,
  portsOnAllAddresses,
  type ServiceSpec,
  STACK_LABEL,
} from '../../../model/index.ts';
import { roleOfStack } from '../../../store/index.ts';
import { isReturn } from './origin.ts';
import { earlierSpec, type ProposedWrite, stackAround, type Violation } from './rule.ts';

const ADDRESS_LABEL = 'ruche.container.publish-addresses';

const protocolOf = ({ Protocol = 'tcp' }: PortConfig) => Protocol;
const targetOf = (port: PortConfig) => `${port.TargetPort}/${protocolOf(port)}`;
const publishedOf = (port: PortConfig) => `${port.PublishedPort ?? 0}/${protocolOf(port)}`;
const keyOf = (port: PortConfig) => `${publishedOf(port)} ${targetOf(port)}`;
const numberOf = (port: PortConfig) => `${port.PublishedPort || port.TargetPort}`;

/** Finds the ports that a write opens without an explicit address, although the stack has a reason to keep them closed. */
export function openedPorts(write: ProposedWrite): Violation[] {
  const added = addedPorts(write);
  const { view, origin, spec, plan } = write;
  // The isolation of a preview refuses every port, so no line would open one.
  if (added.length === 0 || roleOfStack(view, spec.Labels?.[STACK_LABEL]) === 'preview') return [];
  const { before, after } = stackAround(write);
  const hasRoute = [...before, ...after].some(({ Labels }) => hasHttpRoutes(Labels));
  const earlier = earlierSpec(write) ?? {};
  const restricted = new Set(portsOnOneAddress(earlier).map(targetOf));
  const inImage = plan?.dataStore.state === 'known' ? plan.dataStore.value : undefined;
  const dataStore = inImage ?? databaseOf(spec)?.name;
  const reasonOf = (port: PortConfig) => {
    const exposure = exposureOf(port, spec.Labels);
    const product = dataStore ?? (exposure?.kind === 'database' ? exposure.product : undefined);
    if (product !== undefined) return `it is the port of ${product}`;
    if (restricted.has(targetOf(port))) return 'it is on only one address now';
    return hasRoute ? 'the stack serves its visitors through a route' : '';
  };
  const byReason = Map.groupBy(added, reasonOf);
  byReason.delete('');
  // A rollback can return each port on its own. A refusal would repeat its text for every port of a range.
  const groups = [...byReason].flatMap(([reason, ports]) =>
    isReturn(origin) ? ports.map((port) => ({ reason, ports: [port] })) : { reason, ports },
  );
  return groups.map(({ reason, ports }) => {
    const numbers = formatList(ports.map(numberOf));
    const targets = [...new Set(ports.map(({ TargetPort }) => TargetPort))].join(',');
    const line = plan
      ? `write: ${formatList([...new Set(ports.map(explicitPortLine))])}`
      : `add the service label ruche.ports.unguarded=${targets}`;
    const advice = `Remove this port, because other services do not need it, and connect with "${COMMAND.portForward}"`;
    return {
      code: 'setting',
      problem: `port ${numbers} would be open to everyone who can reach a node, even through its firewall, although ${reason}. ${advice}. To publish it anyway, ${line}`,
      accept: `port:${numbers}`,
      keep: (next) => withoutPorts(next, ports, earlier),
      keptNote: `port ${numbers} stays closed to other machines`,
      optOut: `to open it, publish it again, and ${line}`,
    };
  });
}

/** Finds the new ports without an address of a service that may be a database, because its image is unknown. */
export function portsOfUnknownImage(write: ProposedWrite): Violation[] {
  const dataStore = write.plan?.dataStore;
  if (dataStore?.state !== 'unknown' || openedPorts(write).length > 0) return [];
  return addedPorts(write).map((port) => ({
    code: 'setting',
    problem: `port ${numberOf(port)} would be open to everyone, and may be that of a database, because ${dataStore.cause}; ${explicitPortLine(port)} says that it is public`,
    accept: `port:${numberOf(port)}`,
  }));
}

/** Returns the ports that a write opens to everyone, and for which the user has not said so. */
function addedPorts(write: ProposedWrite): readonly PortConfig[] {
  const { origin, spec, plan } = write;
  const open = portsOnAllAddresses(spec);
  // A preview publishes none of the ports in its file.
  if (open.length === 0) return [];
  const openNow = stackAround(write).before.flatMap(portsOnAllAddresses);
  if (isReturn(origin)) {
    // A release that has changed one of the two numbers has not closed the port.
    const published = new Set(openNow.filter(({ PublishedPort }) => PublishedPort).map(publishedOf));
    const targets = new Set(portsOnAllAddresses(earlierSpec(write) ?? {}).map(targetOf));
    return open.filter((port) => !published.has(publishedOf(port)) && !targets.has(targetOf(port)));
  }
  const existing = new Set(openNow.map(keyOf));
  const implicit = plan?.portsWithoutAddress ?? open.filter((port) => !isUnguarded(spec, port));
  return implicit.filter((port) => !existing.has(keyOf(port)));
}

function portsOnOneAddress(spec: ServiceSpec): PortConfig[] {
  const open = new Set(portsOnAllAddresses(spec));
  return (spec.EndpointSpec?.Ports ?? []).filter((port) => !open.has(port));
}

/** Closes some ports. If `live` has one of them on a single address, the spec gets its restricted ports and their addresses. */
function withoutPorts(spec: ServiceSpec, closed: readonly PortConfig[], live: ServiceSpec): ServiceSpec {
  const withPorts = (next: ServiceSpec, Ports: readonly PortConfig[]): ServiceSpec => {
    const { Ports: _replaced, ...endpoint } = spec.EndpointSpec ?? {};
    return { ...next, EndpointSpec: { ...endpoint, ...(Ports.length > 0 && { Ports }) } };
  };
  const closedKeys = new Set(closed.map(keyOf));
  const stays = (port: PortConfig) => !closedKeys.has(keyOf(port));
  const restricted = portsOnOneAddress(live);
  const addresses = live.TaskTemplate?.ContainerSpec?.Labels?.[ADDRESS_LABEL];
  const isRestricted = restricted.some((port) => closed.some((other) => targetOf(other) === targetOf(port)));
  if (!isRestricted || addresses === undefined) return withPorts(spec, spec.EndpointSpec?.Ports?.filter(stays) ?? []);

  const container = spec.TaskTemplate?.ContainerSpec ?? {};
  const ContainerSpec = {
    ...container,
    Labels: { ...container.Labels, [ADDRESS_LABEL]: addresses },
    EnabledLabels: [...new Set([...(container.EnabledLabels ?? []), ADDRESS_LABEL])].sort(),
  };
  const withAddresses = { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } };
  const taken = new Set(restricted.map(keyOf));
  const open = portsOnAllAddresses(spec).filter((port) => stays(port) && !taken.has(keyOf(port)));
  return withPorts(withAddresses, [...open, ...restricted]);
}

/**
 * Finds the published ports that start to bypass the guard of a route. A bypass that the service already has stays, so
 * that scaling and restarts keep working.
 */
export function portsBypassingRoutes({ live, spec }: ProposedWrite): Violation[] {
  const existing = new Set(bypassesOf(live?.Spec ?? {}).map(({ port }) => keyOf(port)));
  const added = bypassesOf(spec).filter(({ port }) => !existing.has(keyOf(port)));
  return added.map((bypass) => ({
    code: 'setting',
    problem: `${describeExposure(bypass)}; remove the port, or to publish it anyway, add the service label ruche.ports.unguarded=${bypass.port.TargetPort}`,
  }));
}

function bypassesOf(spec: ServiceSpec): ExposedPort[] {
  return exposedPorts(spec).filter(({ port, exposure }) => exposure.kind === 'route' && !isUnguarded(spec, port));
}

/** The docker CLI cannot give a port an address, so this label takes the place of 0.0.0.0. */
function isUnguarded(spec: ServiceSpec, { TargetPort = 0 }: PortConfig): boolean {
  const ranges = labelValue(spec, 'ruche.ports.unguarded') ?? [];
  return ranges.some(({ first, last }) => first <= TargetPort && TargetPort <= last);
}
