import type { Place } from './context.ts';

/**
 * The Compose features that need something that the cluster cannot do yet. To switch one on, delete its row. The
 * compiler then points to the place that must translate it. docs/reference/compose.md has the same list.
 */
const pendingFeatures = {
  // These need the `ruche.container.*` labels.
  devices: ['devices', 'run this container with "docker run --device"'],
  'device-cgroup-rules': ['device cgroup rules', 'run this container with "docker run"'],
  privileged: ['privileged services', 'add only the capabilities that it needs with cap_add'],
  'shm-size': ['sizes for /dev/shm', 'write instead: tmpfs: ["/dev/shm:size=256m"]'],
  pid: ['PID modes', 'run this container with "docker run --pid"'],
  ipc: ['IPC modes', 'run this container with "docker run --ipc"'],
  'security-opt': ['such security options', 'use no-new-privileges, seccomp, label or apparmor=unconfined'],
  swap: ['swap limits', 'remove the key'],
  cpuset: ['CPU sets', 'limit the CPU time with cpus'],
  // This needs the discovery of CDI devices.
  gpus: ['GPUs and other device reservations', 'reserve generic_resources'],
  // This needs ports that are bound to one address.
  'host-address': ['ports on one host address', 'remove the port, and reach it with "ruche port-forward"'],
  // This needs service affinity.
  'shared-volume': [
    'local volumes that several services share',
    'give these services the same constraint node.hostname==NAME, or use an NFS volume',
  ],
} as const;

export type PendingFeature = keyof typeof pendingFeatures;

export function rejectPending(place: Place, feature: PendingFeature, detail?: string): void {
  const [subject, advice] = pendingFeatures[feature];
  const message = `${subject} are not supported yet${detail === undefined ? '' : ` (${detail})`}; ${advice}`;
  place.reject('not-supported-yet', message);
}
