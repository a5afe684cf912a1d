import { sanitizeText } from '../../../base/index.ts';
import { addressWarning } from '../../../control/index.ts';
import { present } from '../../../model/index.ts';
import { evictionPauseWarnings } from '../../../status/index.ts';
import { storeError, type View } from '../../../store/index.ts';
import type { Exchange } from '../../http/exchange.ts';
import { MAX_API_VERSION, MIN_API_VERSION, serverVersion } from '../../http/path.ts';
import { type ApiResponse, json } from '../../http/response.ts';
import { type Route, route } from '../../http/route.ts';
import type { ApiPorts, SwarmMembership } from '../../ports.ts';
import type { ApiObject } from './representation.ts';

const twoManagersWarning =
  'WARNING: Running Swarm in a two-manager configuration. This configuration provides\n' +
  '         no fault tolerance, and poses a high risk to lose control over the cluster.\n' +
  '         Refer to https://docs.docker.com/engine/swarm/admin_guide/ to configure the\n' +
  '         Swarm for fault-tolerance.';

type SwarmInfo = ApiObject & { readonly Managers?: number };

export function systemRoutes(ports: ApiPorts): readonly Route[] {
  return [
    route('GET /_ping', 'system', 'read', () => pong(ports, 'OK')),
    route('HEAD /_ping', 'system', 'read', () => pong(ports, '')),
    route('GET /version', 'system', 'read', () => json(versionDocument(ports))),
    route('GET /info', 'system', 'read', (exchange) => info(ports, exchange)),
  ];
}

/** `GET /info`: describes the host, its engine, and its swarm membership. */
async function info(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const engine = await ports.engineInfo.info(exchange.signal);
  const { Managers, ...Swarm } = swarmInfo(ports, exchange.apiMinor);
  const manager = ports.swarm.manager();
  const swarmWarnings =
    manager === undefined
      ? []
      : [
          ...evictionPauseWarnings(manager.view().cluster(), manager.view().list('node'), manager.storeNow()).map(
            (text) => `WARNING: ${text}`,
          ),
          ...addressWarnings(manager.view()),
        ];
  const warnings = [...(engine.Warnings ?? []), ...(Managers === 2 ? [twoManagersWarning] : []), ...swarmWarnings];
  return json({
    ...engine,
    Swarm: { ...Swarm, ...(Managers !== undefined && { Managers }) },
    Warnings: warnings.length > 0 ? warnings.map(sanitizeText) : null,
  });
}

/** Builds the `Swarm` section. As in Docker, its fields have zero values outside a swarm, and managers add more. */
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
      return {
        ...common,
        NodeID: membership.nodeId ?? '',
        NodeAddr: membership.nodeAddr ?? '',
        Error: membership.error ?? '',
      };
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
  const nodeInfo = { NodeID: nodeId, NodeAddr: nodeAddr, RemoteManagers: remoteManagers };
  const manager = ports.swarm.manager();
  if (manager === undefined) return nodeInfo;
  const view = manager.view();
  const managers = [...view.find('node', 'has', 'managerStatus')].length;
  const cluster = view.cluster();
  return {
    ...nodeInfo,
    ControlAvailable: true,
    // Without a leader, the swarm information is this manager's last known state.
    ...(manager.leader() === undefined && { Error: storeError('no-leader').message }),
    Nodes: view.count('node'),
    Managers: managers,
    ...(cluster && { Cluster: present('cluster', cluster, apiMinor) }),
  };
}

/** Returns a warning for each network that is running out of IP addresses. */
function addressWarnings(view: View): readonly string[] {
  return [...view.list('network')]
    .flatMap((network) => addressWarning(view, network) ?? [])
    .map((text) => `WARNING: ${text}`);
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
      'Builder-Version': ports.engine?.builderVersion ?? '2',
      Swarm: swarmHeader(ports.swarm.membership(), ports.swarm.manager() !== undefined),
    },
  };
}

/** Returns the value of the `Swarm` header, which is one of six states. */
function swarmHeader(membership: SwarmMembership, isManager: boolean): string {
  if (membership.kind !== 'active') return membership.kind;
  return isManager ? 'active/manager' : 'active/worker';
}

/** `GET /version`: lists the engine first, as clients expect, then Ruche and the components that it depends on. */
function versionDocument(ports: ApiPorts): Readonly<Record<string, unknown>> {
  const build = ports.engineInfo.version();
  const common = {
    ApiVersion: MAX_API_VERSION,
    Arch: build.arch,
    BuildTime: build.buildTime,
    GitCommit: build.gitCommit,
    // Clients always print this field, so it reports the JavaScript runtime.
    GoVersion: build.runtime,
    KernelVersion: build.kernelVersion,
    MinAPIVersion: MIN_API_VERSION,
    Os: 'linux',
  };
  return {
    Platform: { Name: `Ruche ${build.version}` },
    Components: [
      { Name: 'Engine', Version: serverVersion(build.version), Details: { ...common, Experimental: 'false' } },
      { Name: 'Ruche', Version: build.version },
      ...build.components,
    ],
    Version: serverVersion(build.version),
    ...common,
  };
}
