// The devices and addresses that a container needs from its node, and how they are matched with what a node reports.

import { isLoopbackAddress } from '../address/address.ts';
import { containerLabelValue } from '../labels/container.ts';
import type { Labels } from '../labels/lookup.ts';
import { formatGpuRequest, type GpuRequest } from '../labels/option-types.ts';
import type { ContainerSpec, GenericResource } from '../spec/container-spec.ts';
import { CDI_RESOURCE_PREFIX } from '../spec/generic-resources.ts';
import { hasSnapshots } from '../volume/local-volumes.ts';
import type { Node } from './node.ts';

/** A node reports at most this many paths below /dev, those with the fewest components first. */
export const MAX_REPORTED_DEVICES = 512;
/** A node reports at most this many names of CDI devices. */
export const MAX_CDI_NAMES = 512;

/** These entries of /dev are numerous, change often, or exist on every host. */
const UNREPORTED_DEVICES =
  /^\/dev(\/(tty\d+|vcs[au]?\d*|ram\d+|block|char|core|cpu|fd|hugepages|mqueue|pts|shm|std(in|out|err)|disk\/by-diskseq)(\/.*)?)?$/;

/** Reports whether nodes list this path if they have it. For any other path, the engine finds out when the task starts. */
export function isReportedDevice(path: string): boolean {
  return !UNREPORTED_DEVICES.test(path);
}

/** What a container needs that only some nodes have. */
export interface HostNeeds {
  /** Paths below /dev. */
  readonly devices: readonly string[];
  /** The IPv4 addresses on which it publishes ports, except for loopback. */
  readonly addresses: readonly string[];
  readonly gpus: readonly GpuRequest[];
  readonly needsPool?: true;
}

/** Specs are immutable, so each one is parsed only once. */
const needsCache = new WeakMap<ContainerSpec, HostNeeds | undefined>();

/** Returns `undefined` if the container can run on any node. */
export function hostNeedsOf(
  container: ContainerSpec | undefined,
  serviceLabels: Labels | undefined,
): HostNeeds | undefined {
  const needs = containerNeedsOf(container);
  if (!hasSnapshots({ Labels: serviceLabels })) return needs;
  return { devices: [], addresses: [], gpus: [], ...needs, needsPool: true };
}

function containerNeedsOf(container: ContainerSpec | undefined): HostNeeds | undefined {
  if (container?.EnabledLabels === undefined) return undefined;
  if (!needsCache.has(container)) needsCache.set(container, parseNeeds(container));
  return needsCache.get(container);
}

function parseNeeds(container: ContainerSpec): HostNeeds | undefined {
  const mappings = containerLabelValue(container, 'ruche.container.devices') ?? [];
  const published = containerLabelValue(container, 'ruche.container.publish-addresses') ?? [];
  const gpus = containerLabelValue(container, 'ruche.container.gpus') ?? [];
  const devices = mappings.map(({ source }) => source).filter(isReportedDevice);
  const addresses = [...new Set(published.map(({ address }) => address))].filter((each) => !isLoopbackAddress(each));
  return devices.length + addresses.length + gpus.length === 0 ? undefined : { devices, addresses, gpus };
}

/** Names what is missing on a node, such as `device /dev/fuse`. GPUs that other tasks have reserved count as present. */
export function unmetNeeds(needs: HostNeeds | undefined, node: Node): readonly string[] {
  if (needs === undefined) return [];
  const { Devices = [], Ranges = [], PoolUnsupported } = node.Description?.Internal ?? {};
  // A list that was cut off does not prove that a device is missing.
  const devices = Devices.length >= MAX_REPORTED_DEVICES ? [] : needs.devices.filter((path) => !Devices.includes(path));
  const addresses = needs.addresses.filter(
    (address) => !Ranges.some(({ Kind, Prefix }) => Kind === 'address' && Prefix === `${address}/32`),
  );
  const hasGpus = selectGpus(needs.gpus, node, () => true) !== undefined;
  return [
    ...devices.map((path) => `device ${path}`),
    ...addresses.map((address) => `address ${address}`),
    ...(needs.needsPool && PoolUnsupported ? ['support for snapshots (btrfs and the embedded engine)'] : []),
    ...(hasGpus ? [] : [`GPUs (${needs.gpus.map(formatGpuRequest).join(',')})`]),
  ];
}

/** A CDI device, as the named generic resource that stands for it. */
interface NamedResource {
  readonly Kind: string;
  readonly Value: string;
}

/** Requests that leave no choice come first, so that a count cannot take the device that one of them names. */
const selectionOrder = { name: 0, all: 1, count: 2 } as const;

/**
 * Selects the CDI devices of a node that satisfy the requests, without reserving them.
 *
 * @returns The devices as generic resources, or `undefined` if one of them is missing or not free.
 */
export function selectGpus(
  requests: readonly GpuRequest[],
  node: Node,
  isFree: (resource: NamedResource) => boolean,
): readonly GenericResource[] | undefined {
  if (requests.length === 0) return [];
  const { Resources, Internal } = node.Description ?? {};
  const all = (Resources?.GenericResources ?? []).flatMap(({ NamedResourceSpec: { Kind = '', Value = '' } = {} }) =>
    Kind.startsWith(CDI_RESOURCE_PREFIX) ? [{ Kind, Value }] : [],
  );
  const hasName = ({ Kind, Value }: NamedResource, name: string) =>
    Value === name ||
    (Internal?.CdiAliases ?? []).some((each) => each.Alias === name && each.Kind === Kind && each.Value === Value);
  const selected = new Set<NamedResource>();
  for (const request of requests.toSorted((a, b) => selectionOrder[a.select] - selectionOrder[b.select])) {
    const ofKind = all.filter(({ Kind }) =>
      request.kind === undefined ? Kind.endsWith('/gpu') : Kind === CDI_RESOURCE_PREFIX + request.kind,
    );
    let devices = ofKind;
    if (request.select === 'name') devices = ofKind.filter((device) => hasName(device, request.name)).slice(0, 1);
    if (request.select === 'count') {
      devices = ofKind.filter((device) => isFree(device) && !selected.has(device)).slice(0, request.count);
      if (devices.length < request.count) return undefined;
    }
    if (devices.length === 0 || !devices.every(isFree)) return undefined;
    for (const device of devices) selected.add(device);
  }
  return [...selected].map((NamedResourceSpec) => ({ NamedResourceSpec }));
}
