import { macOf, type TaskId } from '../../model/index.ts';
import type { Item } from './items.ts';
import type { AloneTask } from './desired-state.ts';
import { aloneOn, isIn, linkOf } from './names.ts';
import { end, localToo, NAME_SERVER, UPLINK_MTU, usualEnds } from './uplink.ts';

/** Addresses of tasks that are in no network: no router passes them on, so they are in nobody's way. */
export const ALONE_SUBNET = '169.254.0.0/17';
/** So many of them can be given, from 0 on. */
export const ALONE_ADDRESSES = 2 ** 15 - 2;

export function aloneAddress(number: number): string {
  const last = number + 1;
  return `169.254.${last >>> 8}.${last & 0xff}`;
}

/** The addresses of those of `tasks` that are in no network, as the machine's routes show them. */
export function aloneTasks(machine: readonly Item[], tasks: readonly TaskId[]): ReadonlyMap<TaskId, string> {
  const byDevice = new Map(tasks.map((id) => [linkOf(id), id]));
  return new Map(
    machine.flatMap((item) => {
      const id = item.kind === 'route' && isIn(ALONE_SUBNET, item.to) ? byDevice.get(item.device) : undefined;
      return id === undefined || item.kind !== 'route' ? [] : [[id, item.to]];
    }),
  );
}

/** The link between the machine and a task that is in no network, as each of the two has it. */
export function aloneItems(
  { id, namespace, address }: AloneTask,
  hasPorts = false,
): {
  readonly machine: readonly Item[];
  readonly task: readonly Item[];
} {
  const device = linkOf(id);
  const { machine } = usualEnds;
  const peer = { namespace, name: 'eth0' };
  const link = { kind: 'link', type: 'veth', mtu: UPLINK_MTU } as const;
  return {
    machine: [
      { ...link, name: device, mac: macOf([machine]), peer },
      ...end(device, machine, address),
      aloneOn(device, NAME_SERVER),
      { kind: 'route', family: 4, to: address, device },
      // Only where it is needed: rules alone keep the task from the machine's loopback then.
      ...(hasPorts ? [localToo(device)] : []),
    ],
    task: [
      { ...link, name: 'eth0', mac: macOf([address]) },
      ...end('eth0', address, machine),
      { kind: 'route', family: 4, to: 'default', via: machine, device: 'eth0' },
    ],
  };
}
