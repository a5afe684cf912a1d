import type { NodeDescription } from '../../../model/index.ts';
import type { HostFacts } from './host-info.ts';

/** What clients are told of how this machine holds its containers. */
export interface ShownHost {
  readonly cgroupVersion: 1 | 2;
  readonly canLimitSwap: boolean;
  /** In the form of `SecurityOptions` of `GET /info`. */
  readonly securityOptions: readonly string[];
}

/** Pure. A container has a cgroup namespace of its own on version 2 only, as Docker's. */
export function shownHost(host: Pick<HostFacts, 'cgroupVersion' | 'canLimitSwap' | 'appArmorProfile'>): ShownHost {
  return {
    cgroupVersion: host.cgroupVersion,
    canLimitSwap: host.canLimitSwap,
    securityOptions: [
      ...(host.appArmorProfile === undefined ? [] : ['name=apparmor']),
      'name=seccomp,profile=builtin',
      ...(host.cgroupVersion === 2 ? ['name=cgroupns'] : []),
    ],
  };
}

const NANO = 1_000_000_000;

/** The machine as a node of a swarm shows it; labels as `name=value`. */
export function describeNode(host: HostFacts, version: string, labels: readonly string[]): NodeDescription {
  return {
    Hostname: host.hostname,
    Platform: { Architecture: host.architecture === 'amd64' ? 'x86_64' : 'aarch64', OS: 'linux' },
    Resources: { NanoCPUs: host.cpus * NANO, MemoryBytes: host.memoryBytes },
    Engine: {
      EngineVersion: version,
      ...(labels.length > 0 && { Labels: Object.fromEntries(labels.map(splitLabel)) }),
      Plugins: [
        { Type: 'Log', Name: 'json-file' },
        ...['bridge', 'ipvlan', 'macvlan', 'overlay'].map((Name) => ({ Type: 'Network', Name })),
        { Type: 'Volume', Name: 'local' },
      ],
    },
  };
}

function splitLabel(label: string): readonly [string, string] {
  const [key = '', value = ''] = label.split(/=(.*)/s);
  return [key, value];
}
