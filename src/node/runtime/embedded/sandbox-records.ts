import type { BridgeNetwork } from '../../../api/docker/engine/index.ts';
import { compareText, trueFirst } from '../../../base/index.ts';
import type { Sandbox, SandboxEndpoint, SandboxRequest } from '../../../engine/index.ts';
import { LOCAL_BRIDGE_ID, type NetworkId, type TaskId, upstreamNameServers } from '../../../model/index.ts';
import type { LocalBridge, LocalEndpoint } from '../../../network/index.ts';

/** The IDs of sandboxes and bridges in the plan. They are shorter than swarm IDs, so the agent ignores their namespaces. */
export const LOCAL_ID_LENGTH = 24;
const SHORT_ID_LENGTH = 12;

const planIdOf = (id: string) => id.slice(0, LOCAL_ID_LENGTH) as NetworkId;

export function toLocalBridge({ Id, Spec, pools, mtu }: BridgeNetwork): LocalBridge {
  return { id: planIdOf(Id), name: Spec.Name ?? '', pools, mtu, isInternal: Spec.Internal === true };
}

/**
 * Returns a container's endpoints for the plan. As in Docker, the default route prefers the highest gateway priority, then
 * bridges over overlay networks, and then the first name. The plan skips internal networks.
 */
export function toLocalEndpoints(
  request: SandboxRequest,
  { id, endpoints }: Pick<Sandbox, 'id' | 'endpoints'>,
): readonly LocalEndpoint[] {
  const settingsOf = ({ network }: SandboxEndpoint) => request.endpoints.find((other) => other.network === network);
  const priorityOf = (endpoint: SandboxEndpoint) => settingsOf(endpoint)?.gatewayPriority ?? 0;
  const isOverlay = ({ attachment }: SandboxEndpoint) => attachment !== undefined;
  const ranked = endpoints.toSorted(
    (a, b) =>
      priorityOf(b) - priorityOf(a) || trueFirst(!isOverlay(a), !isOverlay(b)) || compareText(a.network, b.network),
  );
  const NameServers = upstreamNameServers(
    request.dns.Dns ?? [],
    endpoints.flatMap(({ addresses }) => addresses),
    request.hasNetAdmin,
  );
  return ranked.map((endpoint, RouteRank) => {
    const { aliases = [], mac } = settingsOf(endpoint) ?? {};
    return {
      ID: id as TaskId,
      Network: isOverlay(endpoint) ? (endpoint.id as NetworkId) : planIdOf(endpoint.id),
      Addresses: endpoint.addresses,
      Interface: endpoint.interface,
      RouteRank,
      // As in Docker, the default bridge has no DNS names.
      IsServing: endpoint.id !== LOCAL_BRIDGE_ID,
      Container: request.id.slice(0, SHORT_ID_LENGTH),
      Names: [...new Set([request.name, ...aliases, request.hostname])],
      ...(NameServers !== undefined && { NameServers }),
      ...(request.hasNetAdmin && { HasNetAdmin: true }),
      ...(request.isBuildStep && { IsBuildStep: true }),
      ...(mac !== undefined && { MacAddress: mac }),
      ...(isOverlay(endpoint) && { attachment: endpoint.attachment as TaskId }),
    };
  });
}
