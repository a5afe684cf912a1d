/** The rules for previews that clients and managers share. See docs/design/previews.md. */
import type { Instant } from '../../base/index.ts';
import { STACK_LABEL } from '../access/grant.ts';
import { type Feature, LEVEL_0_6 } from '../cluster/feature-level.ts';
import type { Labels } from '../labels/lookup.ts';
import type { ServiceSpec } from '../service/service-spec.ts';
import { parentStackOf } from './preview-name.ts';

export const DEFAULT_PREVIEW_LIMIT = 10;
export const DEFAULT_PREVIEW_TTL_SECONDS = 7 * 24 * 3_600;
/** The default limit for a service whose replicas depend on each other. It fits the usual sizes of a quorum. */
export const DEFAULT_PREVIEW_MEMBERS = 5;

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
}

/** Returns the settings that a manager of an older version would ignore, with their feature levels. */
export function previewFeatures(settings: PreviewSettings | undefined): Feature[] {
  const used = (['Allow', 'Domain', 'MaxReplicas'] as const).filter((field) => settings?.[field] !== undefined);
  return used.map((field) => ({ name: `the setting ${field} of previews`, level: LEVEL_0_6 }));
}

export interface PreviewState {
  /** The store time at which the leader removes the preview. */
  readonly ExpiresAt: Instant;
  /** It is set once a deployment has had all services. Until then, `--with-data` may replace the data. */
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
