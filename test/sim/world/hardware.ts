import type { GenericResource, NodeDescription } from '../../../src/model/index.ts';

const NANO_CPUS = 2_000_000_000;

/** Named devices. Only a few hosts have them, so that they run out. */
const gpus: Readonly<Record<string, readonly string[]>> = { worker1: ['a', 'b'], worker2: ['c'] };

/** Amount of a discrete resource on each worker. */
const LICENSES = 2;

/** Returns the description that a host's engine reports. A fault can reduce the resources to a fraction. */
export function describeHardware(host: string, fraction = 1): NodeDescription {
  return {
    Hostname: host,
    Platform: { Architecture: 'x86_64', OS: 'linux' },
    Resources: {
      NanoCPUs: Math.floor(NANO_CPUS * fraction),
      MemoryBytes: 8_589_934_592,
      GenericResources: genericResources(host, fraction),
    },
    Engine: { EngineVersion: '28.0.0' },
  };
}

function genericResources(host: string, fraction: number): GenericResource[] {
  if (!host.startsWith('worker')) return [];
  const hostGpus = gpus[host] ?? [];
  return [
    ...hostGpus
      .slice(0, Math.ceil(hostGpus.length * fraction))
      .map((Value) => ({ NamedResourceSpec: { Kind: 'gpu', Value } })),
    { DiscreteResourceSpec: { Kind: 'license', Value: Math.floor(LICENSES * fraction) } },
  ];
}
