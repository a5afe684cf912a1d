/** Keeps a stack from taking the ports of another stack or of the kernel. See docs/design/access-control.md#how-stacks-are-kept-apart. */
import {
  fixedPorts,
  isInProgress,
  matchesConstraints,
  type PortConfig,
  parseConstraints,
  portKey,
  publishAddressesOf,
  type ServiceSpec,
  STACK_LABEL,
  stackRevisionId,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';

/** The default of `net.ipv4.ip_local_port_range`, from which Linux picks the source ports of outgoing connections. */
const EPHEMERAL_PORTS = { first: 32_768, last: 60_999 };
const MIN_FREE_EPHEMERAL_PORTS = 4_096;

/** A spec that publishes a port now, or that a release in progress may still write. */
export interface PortClaim {
  readonly stack: string | undefined;
  readonly spec: ServiceSpec;
  readonly port: PortConfig;
  /** Set for the new revision of a deployment. It reserves the port, but does not prove that the stack has had it. */
  readonly isPlanned: boolean;
}

function claimsOf(spec: ServiceSpec, isPlanned = false): PortClaim[] {
  const stack = spec.Labels?.[STACK_LABEL];
  return fixedPorts(spec.EndpointSpec?.Ports).map((port) => ({ stack, spec, port, isPlanned }));
}

/** Returns the claims on some fixed ports, by `portKey`. It scans the stacks, but not the services. */
export function portClaims(view: View, ports: readonly PortConfig[]): ReadonlyMap<string, readonly PortClaim[]> {
  const keys = new Set(ports.map(portKey));
  if (keys.size === 0) return new Map();
  const specs = new Set<ServiceSpec>();
  for (const key of keys) {
    for (const { Spec } of view.find('service', 'port', key)) specs.add(Spec);
    for (const { PreviousSpec = {} } of view.find('service', 'rollbackPort', key)) specs.add(PreviousSpec);
  }
  const claims = [...[...specs].flatMap((spec) => claimsOf(spec)), ...deploymentClaims(view)];
  const relevant = claims.filter(({ port }) => keys.has(portKey(port)));
  return Map.groupBy(relevant, ({ port }) => portKey(port));
}

function* deploymentClaims(view: View): Iterable<PortClaim> {
  for (const stack of view.list('stack')) {
    const record = stack.History.at(-1);
    if (record === undefined || !isInProgress(record.State)) continue;
    for (const number of [record.Number, record.RollbackTo]) {
      if (number === undefined) continue;
      const revision = view.get('stackRevision', stackRevisionId(stack.Spec.Name, number));
      for (const { Spec } of revision?.Internal.Content.Services ?? []) yield* claimsOf(Spec, number === record.Number);
    }
  }
}

export function isPortPublished(view: View, port: PortConfig): boolean {
  const [service] = view.find('service', 'port', portKey(port));
  return service !== undefined;
}

/**
 * Rejects a spec that would compete with another stack for a port. Stacks that already compete for it may continue to,
 * so that their services can still be updated. The services without a stack count as one stack.
 *
 * @throws {RucheError} `port-in-other-stack`
 */
export function checkPortOwners(view: View, spec: ServiceSpec): void {
  const claims = portClaims(view, fixedPorts(spec.EndpointSpec?.Ports));
  const compete = competitionTest(view);
  for (const requested of claimsOf(spec)) {
    const existing = claims.get(portKey(requested.port)) ?? [];
    const own = existing.filter(({ stack, isPlanned }) => stack === requested.stack && !isPlanned);
    const rivals = existing.filter((claim) => claim.stack !== requested.stack && compete(requested, claim));
    if (rivals.some((rival) => !own.some((claim) => compete(claim, rival))))
      throw controlError('port-in-other-stack', { port: requested.port.PublishedPort ?? 0 });
  }
}

/** Returns a function that reports whether two claims on one port can meet on an address of a node. */
function competitionTest(view: View): (a: PortClaim, b: PortClaim) => boolean {
  // A range has thousands of claims with the same spec.
  const eligible = new Map<ServiceSpec, ReadonlySet<string>>();
  const nodesOf = ({ spec }: PortClaim) => {
    const nodes = eligible.get(spec) ?? eligibleNodes(view, spec);
    eligible.set(spec, nodes);
    return nodes;
  };
  const addressesOf = ({ spec, port }: PortClaim) =>
    new Set(publishAddressesOf(spec.TaskTemplate?.ContainerSpec)(port));
  return (a, b) => {
    if (a.port.PublishMode !== 'host' || b.port.PublishMode !== 'host') return true;
    const [first, second] = [addressesOf(a), addressesOf(b)];
    const shareAddress = first.size === 0 || second.size === 0 || !first.isDisjointFrom(second);
    return shareAddress && !nodesOf(a).isDisjointFrom(nodesOf(b));
  };
}

function eligibleNodes(view: View, spec: ServiceSpec): ReadonlySet<string> {
  const constraints = parseConstraints(spec.TaskTemplate?.Placement?.Constraints ?? []);
  const nodes = [...view.list('node')].filter((node) => matchesConstraints(constraints, node));
  return new Set(nodes.map(({ ID }) => ID));
}

/**
 * Rejects new ports that leave the nodes too few source ports. They could then not even connect to a manager to undo it.
 *
 * @throws {RucheError} `ephemeral-ports-exhausted`
 */
export function checkEphemeralPorts(view: View, spec: ServiceSpec): void {
  const { first, last } = EPHEMERAL_PORTS;
  const added = fixedPorts(spec.EndpointSpec?.Ports)
    .filter(({ PublishedPort = 0 }) => first <= PublishedPort && PublishedPort <= last)
    .filter((port) => !isPortPublished(view, port));
  for (const [Protocol, ports] of Map.groupBy(added, (port) => port.Protocol ?? 'tcp')) {
    let freeCount = 0;
    for (let PublishedPort = first; PublishedPort <= last; PublishedPort++) {
      if (!isPortPublished(view, { Protocol, PublishedPort })) freeCount++;
      if (freeCount - ports.length === MIN_FREE_EPHEMERAL_PORTS) break;
    }
    if (freeCount - ports.length < MIN_FREE_EPHEMERAL_PORTS)
      throw controlError('ephemeral-ports-exhausted', { first, last, minimum: MIN_FREE_EPHEMERAL_PORTS });
  }
}
