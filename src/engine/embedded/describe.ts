import type { NodeDescription } from '../../model/index.ts';
import type { HostFacts } from './host/host-info.ts';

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
