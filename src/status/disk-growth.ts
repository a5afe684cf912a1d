import { formatBytes, plural } from '../base/index.ts';
import type { ClusterStatus } from '../contract/index.ts';
import { nameOf } from '../model/index.ts';
import type { View } from '../store/index.ts';

/** Returns a problem for each node whose disk would be full within about a week. A disk that is full already is a condition. */
export function diskGrowthProblems(view: View): ClusterStatus['Warnings'] {
  return Array.from(view.list('node')).flatMap((node) => {
    const { DiskGrowth, DiskPressure } = node.Description?.Internal ?? {};
    if (node.Status.State !== 'ready' || DiskGrowth === undefined || DiskPressure !== undefined) return [];
    const { Path, HoursLeft, BytesPerDay } = DiskGrowth;
    const remaining = HoursLeft < 48 ? plural(HoursLeft, 'hour') : plural(Math.floor(HoursLeft / 24), 'day');
    const forecast = `the disk of ${Path} on ${nameOf('node', node)} grows by ${formatBytes(BytesPerDay)} a day, and would be full in about ${remaining}`;
    return {
      Key: `disk-growth/${node.ID}`,
      Message: `${forecast}: delete data, move a service, or enlarge the disk`,
      Remedies: [{ Kind: 'inspect-node', NodeID: node.ID }, { Kind: 'list-volumes' }],
    };
  });
}
