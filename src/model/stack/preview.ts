/** The rules for previews that clients and managers share. See docs/design/previews.md. */
import type { Instant } from '../../base/index.ts';

export const DEFAULT_PREVIEW_LIMIT = 10;
export const DEFAULT_PREVIEW_TTL_SECONDS = 7 * 24 * 3_600;

/** What an administrator has decided about the previews of a stack. */
export interface PreviewSettings {
  readonly Enabled: boolean;
  /** The number of previews that can exist at a time. */
  readonly Limit: number;
  /** How long a preview stays after its last deployment. */
  readonly TTLSeconds: number;
}

export interface PreviewState {
  /** The store time at which the leader removes the preview. */
  readonly ExpiresAt: Instant;
  /** It is set once a deployment has had all services. Until then, `--with-data` may replace the data. */
  readonly IsComplete?: true;
  /** Why the last attempt to delete its volumes has failed. */
  readonly RemovalError?: string;
}

/** These labels start work on their own, copy data, or keep a deployment waiting for a person. */
const EXCLUDED_LABEL =
  /^ruche\.(autoscale\..+|backup\.schedule|image\.watch|update\.(canary|promote)|volume\.(snapshots|standby|nodes))$/;

/** A reverse proxy reads these labels from all stacks, so a copy of them would take the requests of the original. */
const PROXY_LABEL = /^(traefik\.|caddy($|[._]))/i;

/** Reports whether the services and containers of a preview cannot have a label. */
export function isExcludedFromPreviews(label: string): boolean {
  return EXCLUDED_LABEL.test(label) || PROXY_LABEL.test(label);
}

/** Returns the host name that a preview serves in place of its stack's. A wildcard stays in front. */
export function hostInPreview(preview: string, host: string): string {
  return host.startsWith('*.') ? `*.${preview}.${host.slice('*.'.length)}` : `${preview}.${host}`;
}

/** Reports whether `hostInPreview` can return a host name. */
export function isHostOfPreview(preview: string, host: string): boolean {
  return host.startsWith(`${preview}.`) || host.startsWith(`*.${preview}.`);
}
