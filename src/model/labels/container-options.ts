import { isLoopbackAddress } from '../address/address.ts';
import {
  cpusetType,
  deviceCgroupRulesType,
  devicesType,
  gpusType,
  percentType,
  publishAddressesType,
  securityOptionsType,
  sizeLimitType,
  sizeType,
} from './option-types.ts';
import type { LabelRule, ValuePrivilege } from './rule.ts';
import { booleanType, choiceType } from './value-types.ts';

const option = { scope: 'container' } as const;

/*
 * An invalid value needs no privilege in the functions below. That is safe, because validation uses the same parser and
 * rejects it.
 */

const hostNamespace = (namespace: string): ValuePrivilege => ({
  name: 'host-namespace',
  valuesOf: (text) => (text === 'host' ? [namespace] : []),
});

const hostDevices: ValuePrivilege = {
  name: 'host-device',
  valuesOf: (text) => (devicesType.parse(text) ?? []).map(({ source }) => source),
};

/** Such a port ignores the node's `publishAddresses`, so only loopback is open to every operator. */
const hostAddresses: ValuePrivilege = {
  name: 'host-address',
  valuesOf: (text) =>
    (publishAddressesType.parse(text) ?? []).flatMap(({ address }) => (isLoopbackAddress(address) ? [] : [address])),
};

/** The part of the label registry that gives services the options of `docker run`. Each is named after its flag. */
export const containerOptionLabels = {
  'ruche.container.cpuset-cpus': {
    ...option,
    type: cpusetType,
    privilege: 'none',
    defaultText: 'all CPUs',
    description: 'Restricts the container to these CPUs of its node.',
  },
  'ruche.container.cpuset-mems': {
    ...option,
    type: cpusetType,
    privilege: 'none',
    defaultText: 'all memory nodes',
    description: 'Restricts the container to these NUMA memory nodes.',
  },
  'ruche.container.device-cgroup-rules': {
    ...option,
    type: deviceCgroupRulesType,
    privilege: 'privileged',
    description: 'Lets the container open these devices by their numbers, including those that are plugged in later.',
  },
  'ruche.container.devices': {
    ...option,
    type: devicesType,
    privilege: hostDevices,
    description: 'Adds devices below /dev to the container. A task runs only on a node that has all of them.',
  },
  'ruche.container.gpus': {
    ...option,
    type: gpusType,
    privilege: 'devices',
    description: 'Reserves GPUs or other CDI devices for each task. No two tasks get the same device.',
  },
  'ruche.container.ipc': {
    ...option,
    type: choiceType(['private', 'none', 'host']),
    privilege: hostNamespace('ipc'),
    default: 'private',
    description:
      "With host, the container shares the node's IPC namespace and /dev/shm. With none, it has no /dev/shm. Only host needs the privilege.",
  },
  'ruche.container.memory-swap': {
    ...option,
    type: sizeLimitType,
    privilege: 'none',
    defaultText: 'twice the memory limit',
    description: 'Limits the sum of memory and swap. The service must have a memory limit.',
  },
  'ruche.container.memory-swappiness': {
    ...option,
    type: percentType,
    privilege: 'none',
    defaultText: "the node's setting",
    description: "Sets how readily the kernel swaps out the container's memory. Only cgroup v1 has this setting.",
  },
  'ruche.container.pid': {
    ...option,
    type: choiceType(['private', 'host']),
    privilege: hostNamespace('pid'),
    default: 'private',
    description: "With host, the container shares the node's PID namespace. Only host needs the privilege.",
  },
  'ruche.container.privileged': {
    ...option,
    type: booleanType,
    privilege: 'privileged',
    default: 'false',
    description: 'Gives the container all capabilities and devices, which is equivalent to root on its node.',
  },
  'ruche.container.publish-addresses': {
    ...option,
    type: publishAddressesType,
    privilege: hostAddresses,
    defaultText: 'all addresses',
    description:
      'Publishes host-mode ports only on these addresses. A task runs only on a node that has them. Loopback addresses need no privilege.',
  },
  'ruche.container.security-opt': {
    ...option,
    type: securityOptionsType,
    privilege: 'security-options',
    description: 'Selects an AppArmor profile on nodes with AppArmor, or unmasks the kernel files in /proc and /sys.',
  },
  'ruche.container.shm-size': {
    ...option,
    type: sizeType,
    privilege: 'none',
    defaultText: '64m',
    description: 'Sets the size of /dev/shm.',
  },
  'ruche.container.userns': {
    ...option,
    type: choiceType(['auto', 'host']),
    privilege: hostNamespace('user'),
    defaultText: 'auto for new services',
    description:
      'With auto, the container has its own user namespace, unless one of its options or its node rules that out. With host, root in the container is root on the node. Only host needs the privilege.',
  },
} as const satisfies Readonly<Record<string, LabelRule>>;
