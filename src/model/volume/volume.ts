import type { Static } from 'typebox';
import type { NodeId, VolumeId } from '../ids.ts';
import { toApiObject } from '../json/api-form.ts';
import { always, int64, list, map, string, stringEnum, struct } from '../json/schema.ts';
import type { Kind } from '../kind.ts';
import { type InternalMeta, type Meta, metaFields } from '../meta.ts';

export const clusterVolumeSpecSchema = struct('volume.ClusterVolumeSpec', {
  Group: string(),
  AccessMode: struct('volume.AccessMode', {
    Scope: stringEnum('volume.Scope', 'single', 'multi'),
    Sharing: stringEnum('volume.SharingMode', 'none', 'readonly', 'onewriter', 'all'),
    MountVolume: struct('volume.TypeMount', { FsType: string(), MountFlags: list(string()) }),
    BlockVolume: struct('volume.TypeBlock', {}),
  }),
  AccessibilityRequirements: struct('volume.TopologyRequirement', {
    Requisite: list(struct('volume.Topology', { Segments: map(string()) })),
    Preferred: list(struct('volume.Topology', { Segments: map(string()) })),
  }),
  CapacityRange: struct('volume.CapacityRange', { RequiredBytes: int64(), LimitBytes: int64() }),
  Secrets: list(struct('volume.Secret', { Key: string(), Secret: string() })),
  Availability: stringEnum('volume.Availability', 'active', 'pause', 'drain'),
});
/** The body of `POST /volumes/create`. */
export const volumeCreateSchema = struct('volume.VolumeCreateBody', {
  ClusterVolumeSpec: clusterVolumeSpecSchema,
  Driver: string(),
  DriverOpts: map(string()),
  Labels: map(string()),
  Name: string(),
});

export type ClusterVolumeSpec = Static<typeof clusterVolumeSpecSchema>;

export type PublishState = 'pending-publish' | 'published' | 'pending-node-unpublish' | 'pending-controller-unpublish';

/** A CSI cluster volume. */
export interface Volume extends Meta {
  readonly ID: VolumeId;
  readonly Name: string;
  readonly Labels?: Readonly<Record<string, string>>;
  readonly Driver: string;
  readonly Spec: ClusterVolumeSpec;
  readonly PublishStatus?: ReadonlyArray<{ readonly NodeID: NodeId; readonly State: PublishState }>;
  readonly Internal: InternalMeta;
}

const clusterVolumeApiSchema = struct('volume.ClusterVolume', {
  ...metaFields,
  Spec: always(clusterVolumeSpecSchema),
  PublishStatus: list(struct('volume.PublishStatus', { NodeID: string(), State: string() })),
});

export const volumeKind: Kind<Volume> = {
  nameOf: (volume) => volume.Name,
  indexes: {},
  present: (volume, apiMinor) => ({
    ClusterVolume: toApiObject(clusterVolumeApiSchema, volume, apiMinor),
    CreatedAt: volume.CreatedAt,
    Driver: volume.Driver,
    Labels: volume.Labels ?? null,
    Mountpoint: '',
    Name: volume.Name,
    Options: null,
    Scope: 'global',
  }),
};
