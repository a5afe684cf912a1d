import { isClusterWide, isEncrypted, type NetworkSpec } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** What a network lacks as yet, told to whoever makes one; empty where it lacks nothing. */
export function creationWarning(view: View, spec: NetworkSpec): string {
  const { Driver = '' } = spec;
  if (!isClusterWide(spec))
    return hasDriver(view, Driver) ? '' : `services on this network wait until a node has the driver ${Driver}`;
  return isEncrypted(spec) && !canEncrypt(view)
    ? 'services on this network wait until a node has WireGuard: `ruche doctor` says there how to get it'
    : '';
}

/** Whether the engine of any node has a driver of networks. Walks the nodes until it finds one. */
export function hasDriver(view: View, driver: string): boolean {
  for (const { Description } of view.list('node'))
    if (Description?.Engine?.Plugins?.some(({ Type, Name }) => Type === 'Network' && Name === driver) === true)
      return true;
  return false;
}

/** Whether any node does. Walks them until it finds one. */
function canEncrypt(view: View): boolean {
  for (const { Description } of view.list('node')) if (Description?.Internal?.TunnelKeys !== undefined) return true;
  return false;
}
