import type { NodeId } from '../ids.ts';

/** The node on which a slot last ran with local volumes, and which therefore has the slot's current data. */
export interface VolumeLocation {
  readonly NodeID: NodeId;
  /** The node's hostname at the time. Messages use it after the node has been removed. */
  readonly Hostname: string;
  /** The volume names, with their templates expanded. */
  readonly Volumes: readonly string[];
}
