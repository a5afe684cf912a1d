// The keys that request GPUs or other CDI devices. They become the label `ruche.container.gpus`.
import { formatGpuRequest } from '../../model/index.ts';
import { quote } from '../diagnostics.ts';
import type { ComposeService } from '../load/schema.ts';
import { own } from '../records.ts';
import type { ContainerOptions } from './container-options.ts';
import type { Place } from './context.ts';

type DeviceRequest = NonNullable<ComposeService['gpus']>[number];

const LABEL = 'ruche.container.gpus';
const NVIDIA = 'nvidia.com/gpu';
/** The CDI kinds that correspond to Docker's device drivers. */
const driverKinds = new Map([
  ['nvidia', NVIDIA],
  ['amd', 'amd.com/gpu'],
]);
/** The capabilities by which Docker selects a GPU driver. */
const gpuCapabilities = ['gpu', 'nvidia', 'compute', 'compat32', 'graphics', 'utility', 'video', 'display'];

/** Reports whether an entry of `devices` has the form `VENDOR/CLASS=NAME`. */
export function isCdiName(source: string): boolean {
  return /^[^/]+\/[^/]+=/.test(source);
}

export function translateGpus(service: ComposeService, options: ContainerOptions, place: Place): void {
  let last: Place | undefined;
  const add = (entries: readonly string[], at: Place) => {
    for (const entry of entries) options.add(LABEL, entry, at);
    if (entries.length > 0) last = at;
  };
  for (const [index, { source, target = source, permissions = 'rwm' }] of (service.devices ?? []).entries()) {
    if (!isCdiName(source)) continue;
    const at = place.key('devices', index);
    // The short form is split at colons, but a name can contain one: `nvidia.com/gpu=0:1` is a part of GPU 0.
    const isSplitName = /^\d+$/.test(target);
    if ((target === source || isSplitName) && permissions === 'rwm')
      add([isSplitName ? `${source}:${target}` : source], at);
    else at.reject('invalid', 'a CDI device has no target and no permissions; write only its name');
  }
  for (const [index, request] of (service.gpus ?? []).entries()) {
    const at = place.key('gpus', index);
    // This key implies the capability.
    add(entriesOf({ ...request, capabilities: ['gpu'] }, at), at);
  }
  for (const [index, request] of (service.deploy?.resources?.reservations?.devices ?? []).entries()) {
    const at = place.key('deploy', 'resources', 'reservations', 'devices', index);
    add(entriesOf(request, at), at);
  }
  if (service.runtime === 'nvidia') {
    place.key('runtime').note("The task gets its GPUs through CDI, with the node's default runtime.");
    if (!options.has(LABEL)) add(visibleDevices(service), place.key('runtime'));
  }
  last?.notice(
    'Each task reserves its devices, so no other task can use them. It waits for a node on which they are free.',
  );
}

function entriesOf(request: DeviceRequest, place: Place): readonly string[] {
  const { driver, capabilities = [], count = 0, device_ids: names = [] } = request;
  const kind = driverKinds.get(driver ?? '');
  const isAnyGpu = driver === undefined && capabilities.some((name) => gpuCapabilities.includes(name));
  if (request.options !== undefined) place.key('options').warn('CDI devices have no options, so these have no effect.');
  if (driver === 'cdi' && names.length > 0) return names;
  if (kind === undefined && !isAnyGpu) {
    const subject = driver === undefined ? 'these capabilities select' : `the driver ${quote(driver)} selects`;
    place.reject('unsupported', `${subject} no GPU; use "driver: cdi" with device_ids such as vendor.com/class=name`);
    return [];
  }
  const scope = kind === undefined ? {} : { kind };
  if (names.length > 0) return names.map((name) => formatGpuRequest({ ...scope, select: 'name', name }));
  if (count === 0) {
    place.warn('This reserves no device.');
    return [];
  }
  return [formatGpuRequest(count === -1 ? { ...scope, select: 'all' } : { ...scope, select: 'count', count })];
}

/** NVIDIA's runtime takes the GPUs from a variable, which CUDA images set to `all`. */
function visibleDevices({ environment }: ComposeService): readonly string[] {
  const names = own(environment, 'NVIDIA_VISIBLE_DEVICES') ?? 'all';
  return ['', 'none', 'void'].includes(names) ? [] : names.split(',').map((name) => `${NVIDIA}=${name.trim()}`);
}
