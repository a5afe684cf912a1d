import type { DiskPressure, Node } from './node.ts';

/** Returns the disk pressure that a node last reported, if any. */
export function diskPressureOf({ Description }: Node): DiskPressure | undefined {
  return Description?.Internal?.DiskPressure;
}

export function describeDiskPressure({ Path, Resource }: DiskPressure): string {
  return `disk pressure: the file system of ${Path} is almost out of ${Resource}`;
}
