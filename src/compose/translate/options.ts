// The keys that a service spec has no field for. They become `ruche.container.*` labels.
import type { ComposeService } from '../load/schema.ts';
import type { ContainerOptions } from './container-options.ts';
import type { Place } from './context.ts';
import { isCdiName, translateGpus } from './gpus.ts';

/** Translates all options except for the security options and the addresses of ports. */
export function translateOptions(service: ComposeService, options: ContainerOptions, place: Place): void {
  if (service.privileged) options.add('ruche.container.privileged', 'true', place.key('privileged'));
  if (service.cpuset !== undefined) options.add('ruche.container.cpuset-cpus', service.cpuset, place.key('cpuset'));
  translateDevices(service, options, place);
  translateGpus(service, options, place);
  translateNamespaces(service, options, place);
  translateSwap(service, options, place);
}

function translateDevices(service: ComposeService, options: ContainerOptions, place: Place): void {
  for (const [index, { source, target = source, permissions = 'rwm' }] of (service.devices ?? []).entries()) {
    const at = place.key('devices', index);
    if (isCdiName(source)) continue;
    const [from, to] = [source, target].map((path) => path.replace(/(?<=.)\/$/, ''));
    const mapping = [from, ...(to === from ? [] : [to]), ...(permissions === 'rwm' ? [] : [permissions])];
    if (`${source}${target}`.includes(':'))
      at.reject('unsupported', 'a device path cannot have a ":"; use another link to it');
    else options.add('ruche.container.devices', mapping.join(':'), at);
  }
  if (options.has('ruche.container.devices'))
    place.key('devices').note('A task runs only on a node that has these devices.');
  for (const [index, rule] of (service.device_cgroup_rules ?? []).entries())
    options.add('ruche.container.device-cgroup-rules', rule, place.key('device_cgroup_rules', index));
}

function translateNamespaces(service: ComposeService, options: ContainerOptions, place: Place): void {
  for (const key of ['pid', 'ipc'] as const) {
    const [mode, at] = [service[key], place.key(key)];
    if (mode === undefined) continue;
    if (/^(service|container):/.test(mode))
      at.reject(
        'unsupported',
        'tasks cannot share a namespace, because they start and move on their own; run both programs in one container',
      );
    else if (mode === 'private') at.note('This is how tasks run by default.');
    else if (key === 'ipc' && mode === 'shareable')
      at.note('The task has its own namespace, which no other task joins.');
    else options.add(`ruche.container.${key}`, mode, at);
  }
  if (service.userns_mode === 'host' || service.userns_mode === 'auto')
    options.add('ruche.container.userns', service.userns_mode, place.key('userns_mode'));
  if (service.shm_size === undefined) return;
  const at = place.key('shm_size');
  if (options.has('ruche.container.ipc')) at.note(`This key has no effect with "ipc: ${service.ipc}".`);
  else options.add('ruche.container.shm-size', service.shm_size, at);
}

function translateSwap(service: ComposeService, options: ContainerOptions, place: Place): void {
  const swappiness = place.key('mem_swappiness');
  // The model leaves out a swappiness of 0, although it has a meaning.
  if (swappiness.written !== undefined) {
    if (service.mem_swappiness === '-1') swappiness.note('This is how tasks run by default.');
    else {
      swappiness.note('This takes effect only on nodes with cgroup v1.');
      options.add('ruche.container.memory-swappiness', service.mem_swappiness ?? '0', swappiness);
    }
  }
  const { memswap_limit: total } = service;
  if (total === undefined) return;
  const memory = Number(service.deploy?.resources?.limits?.memory ?? service.mem_limit ?? 0);
  const at = place.key('memswap_limit');
  if (total === '-1' || (memory > 0 && memory <= Number(total))) options.add('ruche.container.memory-swap', total, at);
  else at.reject('invalid', 'this limits the sum of memory and swap; set a mem_limit that is not above it');
}
