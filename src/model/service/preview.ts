/** The rules for previews that clients and managers share. See docs/design/previews.md. */
import type { Instant } from '../../base/index.ts';
import { STACK_LABEL } from '../access/grant.ts';
import { parentStackOf } from '../access/preview-name.ts';
import type { Labels } from '../labels/lookup.ts';
import type { ServiceSpec, TaskSpec } from '../spec/service-spec.ts';

export const DEFAULT_PREVIEW_LIMIT = 10;
export const DEFAULT_PREVIEW_TTL_SECONDS = 7 * 24 * 3_600;
/** The default limit for a service whose replicas depend on each other. It fits the usual sizes of a quorum. */
export const DEFAULT_PREVIEW_MEMBERS = 5;
/** The default budgets that all previews of a stack share. */
export const DEFAULT_PREVIEW_MEMORY_BYTES = 8 * 1024 ** 3;
export const DEFAULT_PREVIEW_NETWORKS = 50;
export const DEFAULT_PREVIEW_DISK_BYTES = 20 * 1024 ** 3;
/** The memory limit of a preview's task whose spec has none. */
export const DEFAULT_PREVIEW_TASK_BYTES = 512 * 1024 ** 2;

/** What an administrator has decided about the previews of a stack. */
export interface PreviewSettings {
  readonly Enabled: boolean;
  /** The number of previews that can exist at a time. */
  readonly Limit: number;
  /** How long a preview stays after its last deployment. */
  readonly TTLSeconds: number;
  /** The privileges that previews have beyond their own host names, spelled as in a grant. */
  readonly Allow?: readonly string[];
  /** Previews get their host names below this domain, instead of below those of their stack. */
  readonly Domain?: string;
  /** The most replicas of each service. See `maxPreviewReplicas` for the default. */
  readonly MaxReplicas?: number;
  /** The most memory that the limits of all tasks of all previews can add up to. */
  readonly MemoryBytes?: number;
  /** The most networks of all previews together. Each takes a subnet from the cluster's address pool. */
  readonly MaxNetworks?: number;
  /** The most space that the volumes, writable layers and logs of all previews can take on each node. */
  readonly DiskBytes?: number;
}

export interface PreviewState {
  /** The store time at which the leader removes the preview. */
  readonly ExpiresAt: Instant;
  /** It is set once a deployment has had all services, and has restored any data that it was to start with. Until then, `--with-data` may replace the data. */
  readonly IsComplete?: true;
  /** Why the last attempt to delete its volumes has failed. */
  readonly RemovalError?: string;
}

/** Reports whether a service is in the stack of a preview. */
export function belongsToPreview({ Labels }: { readonly Labels?: Labels | undefined }): boolean {
  return parentStackOf(Labels?.[STACK_LABEL]) !== undefined;
}

/**
 * Reports whether the replicas of a service may wait for each other, so that a preview cannot run just one. That holds
 * for the members of a replicated database, and for replicas that use their own number.
 */
export function hasDependentReplicas({ Labels, TaskTemplate }: ServiceSpec): boolean {
  const { Labels: containerLabels, Hostname = '', Env = [] } = TaskTemplate?.ContainerSpec ?? {};
  const isDatabase =
    Labels?.['ruche.volume.rebuild'] === 'true' || containerLabels?.['ruche.probe.primary'] !== undefined;
  return isDatabase || [Hostname, ...Env].some((text) => text.includes('.Task.Slot'));
}

/** Returns the most replicas that a service can have in a preview. */
export function maxPreviewReplicas({ MaxReplicas }: PreviewSettings, spec: ServiceSpec): number {
  return MaxReplicas ?? (hasDependentReplicas(spec) ? DEFAULT_PREVIEW_MEMBERS : 1);
}

/** Returns the memory limit of a preview's task, in bytes. Every task has one, so that it can count against a budget. */
export function previewMemoryLimit(task: TaskSpec | undefined): number {
  const limit = Number(task?.Resources?.Limits?.MemoryBytes ?? 0);
  return limit > 0 ? limit : DEFAULT_PREVIEW_TASK_BYTES;
}
