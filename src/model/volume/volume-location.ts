// A namespace import lets the bundler drop the unused builders, which the exported `Type` object would retain.
import * as Type from 'typebox';
import { LEVEL_0_2 } from '../cluster/feature-level.ts';
import type { NodeId, ServiceId } from '../ids.ts';
import type { Kind } from '../kind.ts';
import type { InternalMeta, Meta } from '../meta.ts';

/** The node on which a slot last ran with local volumes, and which therefore has the slot's current data. */
export interface VolumeSite {
  readonly NodeID: NodeId;
  /** The node's hostname at the time. Messages use it after the node has been removed. */
  readonly Hostname: string;
  /** The volume names, with their templates expanded. */
  readonly Volumes: readonly string[];
}

/**
 * Stores the `VolumeSite` of one slot while the cluster has managers of version 0.3. At the next feature level, it becomes a claim in a
 * `VolumeRecord`.
 */
export interface VolumeLocation extends Meta, VolumeSite {
  /** See `volumeLocationId`. */
  readonly ID: string;
  readonly ServiceID: ServiceId;
  readonly Slot: number;
  /** The `Version.Index` of the task that ran there. A task with a higher index supersedes this record. */
  readonly TaskVersion: number;
  readonly Internal: InternalMeta;
}

export function volumeLocationId(serviceId: ServiceId, slot: number): string {
  return `${serviceId}:${slot}`;
}

export const volumeLocationKind: Kind<VolumeLocation, 'service'> = {
  level: LEVEL_0_2,
  indexes: { service: (location) => location.ServiceID },
  requiredFields: Type.Object({ ServiceID: Type.String({ minLength: 1 }) }),
};
