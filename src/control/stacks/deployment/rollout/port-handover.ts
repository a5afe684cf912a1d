/**
 * A rename creates a new service and removes the old one. The new service needs the published ports first, while the
 * old one must keep running to serve its HTTP routes. The old service is therefore updated to give up only its ports.
 */
import {
  fixedPorts,
  type PortConfig,
  portKey,
  type RevisionService,
  type Service,
  type ServiceSpec,
} from '../../../../model/index.ts';
import type { ServiceChange } from '../revisions/compare.ts';
import { asRevisionService } from '../revisions/compare.ts';
import { removedFirst } from '../revisions/volume-handover.ts';

/** Returns those of `ports` that one of the specs publishes. */
export function claimedPorts(ports: readonly PortConfig[] | undefined, specs: readonly ServiceSpec[]): PortConfig[] {
  const claimed = new Set(specs.flatMap(({ EndpointSpec }) => fixedPorts(EndpointSpec?.Ports)).map(portKey));
  return fixedPorts(ports).filter((port) => claimed.has(portKey(port)));
}

/** Returns a service without the ports that the specs publish, or `undefined` if it has none of them. */
export function withoutClaimedPorts(live: Service, specs: readonly ServiceSpec[]): RevisionService | undefined {
  const { Ports = [] } = live.Spec.EndpointSpec ?? {};
  const claimed = claimedPorts(Ports, specs);
  if (claimed.length === 0) return undefined;
  const EndpointSpec = { ...live.Spec.EndpointSpec, Ports: Ports.filter((port) => !claimed.includes(port)) };
  const { Credentials } = live.Internal;
  return { ...asRevisionService(live), Spec: { ...live.Spec, EndpointSpec }, ...(Credentials && { Credentials }) };
}

/** Returns the updates by which the services that a deployment removes at its end give up their ports before that. */
export function portReleases(changes: readonly ServiceChange[]): ServiceChange[] {
  const specs = changes.flatMap(({ desired }) => desired?.Spec ?? []);
  const gone = removedFirst(changes);
  return changes.flatMap((change) => {
    if (change.action !== 'remove' || change.live === undefined || gone.includes(change)) return [];
    const desired = withoutClaimedPorts(change.live, specs);
    return desired === undefined ? [] : { ...change, action: 'update', startsTasks: true, desired };
  });
}
