import type { GenericResource, NodeDescription } from '../../../src/model/index.ts';

const NANO_CPUS = 2_000_000_000;

/** Devices by name, on few machines, so that they run out. */
const gpus: Readonly<Record<string, readonly string[]>> = { worker1: ['a', 'b'], worker2: ['c'] };

/** Something of which each worker has a number. */
const LICENCES = 2;

/** What a machine's engine says of it; of a share of it where a fault left no more. */
export function hardwareOf(host: string, share = 1): NodeDescription {
  return {
    Hostname: host,
    Platform: { Architecture: 'x86_64', OS: 'linux' },
    Resources: {
      NanoCPUs: Math.floor(NANO_CPUS * share),
      MemoryBytes: 8_589_934_592,
      GenericResources: genericOf(host, share),
    },
    Engine: { EngineVersion: '28.0.0' },
  };
}

function genericOf(host: string, share: number): GenericResource[] {
  if (!host.startsWith('worker')) return [];
  const own = gpus[host] ?? [];
  return [
    ...own.slice(0, Math.ceil(own.length * share)).map((Value) => ({ NamedResourceSpec: { Kind: 'gpu', Value } })),
    { DiscreteResourceSpec: { Kind: 'licence', Value: Math.floor(LICENCES * share) } },
  ];
}
