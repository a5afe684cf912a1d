import type { Instant } from '../../base/index.ts';
import type { Cluster } from '../../model/index.ts';
import { storeError } from '../../store/index.ts';
import type { Exchange } from '../http/exchange.ts';
import { MAX_API_VERSION, MIN_API_VERSION } from '../http/path.ts';
import { type ApiResponse, json } from '../http/response.ts';
import { type Route, route } from '../http/route.ts';
import type { ApiPorts, SwarmMembership } from '../ports.ts';
import { type Shown, showCluster } from './representation.ts';

const twoManagers =
  'WARNING: Running Swarm in a two-manager configuration. This configuration provides\n' +
  '         no fault tolerance, and poses a high risk to lose control over the cluster.\n' +
  '         Refer to https://docs.docker.com/engine/swarm/admin_guide/ to configure the\n' +
  '         Swarm for fault-tolerance.';

type SwarmInfo = Shown & { readonly Managers?: number };

export function systemRoutes(ports: ApiPorts): readonly Route[] {
  return [
    route('GET /_ping', 'system', 'read', () => pong(ports, 'OK')),
    route('HEAD /_ping', 'system', 'read', () => pong(ports, '')),
    route('GET /version', 'system', 'read', () => json(versionDocument(ports))),
    route('GET /info', 'system', 'read', (exchange) => info(ports, exchange)),
  ];
}

/** `GET /info`: this machine, its engine, and where it stands in the swarm. */
async function info(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const engine = await ports.engineInfo.info(exchange.signal);
  const { Managers, ...Swarm } = swarmInfo(ports, exchange.apiMinor);
  const manager = ports.swarm.manager();
  const held = manager === undefined ? [] : brakeWarnings(manager.view().cluster(), manager.storeNow());
  const warnings = [...(engine.Warnings ?? []), ...(Managers === 2 ? [twoManagers] : []), ...held];
  return json({
    ...engine,
    Swarm: { ...Swarm, ...(Managers !== undefined && { Managers }) },
    Warnings: warnings.length > 0 ? warnings : null,
  });
}

/** The `Swarm` part (behaviour reference 2.5): the same fields with their zeroes outside of a swarm, more on a manager. */
function swarmInfo(ports: ApiPorts, apiMinor: number): SwarmInfo {
  const membership = ports.swarm.membership();
  const common = {
    NodeID: '',
    NodeAddr: '',
    LocalNodeState: membership.kind,
    ControlAvailable: false,
    Error: '',
    RemoteManagers: null,
  };
  switch (membership.kind) {
    case 'inactive':
      return common;
    case 'locked':
      return { ...common, Error: 'Swarm is encrypted and needs to be unlocked before it can be used.' };
    case 'error':
      return { ...common, Error: membership.error };
    case 'pending':
      return { ...common, NodeID: membership.nodeId ?? '', NodeAddr: membership.nodeAddr ?? '' };
    case 'active':
      return { ...common, ...activeInfo(ports, membership, apiMinor) };
  }
}

function activeInfo(
  ports: ApiPorts,
  membership: Extract<SwarmMembership, { kind: 'active' }>,
  apiMinor: number,
): SwarmInfo {
  const { nodeId, nodeAddr, remoteManagers } = membership;
  const own = { NodeID: nodeId, NodeAddr: nodeAddr, RemoteManagers: remoteManagers };
  const manager = ports.swarm.manager();
  if (manager === undefined) return own;
  const view = manager.view();
  let managers = 0;
  for (const node of view.list('node')) if (node.ManagerStatus !== undefined) managers += 1;
  const cluster = view.cluster();
  return {
    ...own,
    ControlAvailable: true,
    // What is told of the swarm is as this manager knew it last.
    ...(manager.leader() === undefined && { Error: storeError('no-leader').message }),
    Nodes: view.count('node'),
    Managers: managers,
    ...(cluster && { Cluster: showCluster(cluster, apiMinor) }),
  };
}

/** Says why nothing takes the place of what ran on nodes that are down, as long as that is so. */
export function brakeWarnings(cluster: Cluster | undefined, now: Instant): readonly string[] {
  const brake = cluster?.Internal.Brake;
  if (brake === undefined || now >= brake.Until) return [];
  const seconds = Math.ceil((brake.Until - now) / 1_000);
  return [
    `WARNING: ${brake.Lost} of ${brake.Of} nodes were lost at once: their tasks are replaced in ${seconds} s unless they are back`,
  ];
}

/** Clients use the ping to negotiate the API version and to learn whether this node is a manager. */
function pong(ports: ApiPorts, text: string): ApiResponse {
  return {
    kind: 'text',
    status: 200,
    text,
    headers: {
      'Cache-Control': 'no-cache, no-store, must-revalidate',
      Pragma: 'no-cache',
      'Builder-Version': '2',
      Swarm: swarmWord(ports.swarm.membership(), ports.swarm.manager() !== undefined),
    },
  };
}

/** The six values of the `Swarm` header. */
function swarmWord(membership: SwarmMembership, isManager: boolean): string {
  if (membership.kind !== 'active') return membership.kind;
  return isManager ? 'active/manager' : 'active/worker';
}

/** `GET /version`: ours first among the components, then what we stand on. */
function versionDocument(ports: ApiPorts): Readonly<Record<string, unknown>> {
  const own = ports.engineInfo.version();
  const common = {
    ApiVersion: MAX_API_VERSION,
    Arch: own.arch,
    BuildTime: own.buildTime,
    GitCommit: own.gitCommit,
    // Clients print this field; it names what runs us.
    GoVersion: own.runtime,
    KernelVersion: own.kernelVersion,
    MinAPIVersion: MIN_API_VERSION,
    Os: 'linux',
  };
  return {
    Platform: { Name: 'Ruche' },
    Components: [
      { Name: 'Engine', Version: own.version, Details: { ...common, Experimental: 'false' } },
      ...own.components,
    ],
    Version: own.version,
    ...common,
  };
}
