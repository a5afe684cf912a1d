/** The names that both engines accept for a volume. */
export const VOLUME_NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{1,254}$/;

/**
 * A volume as a manager names it to a node. The labels are those of a mount: a new volume gets them, and the node refuses an
 * existing volume that a task with this mount could not use. See `access/volume-claims.ts`.
 */
export interface VolumeReference {
  readonly Name: string;
  readonly Labels: Readonly<Record<string, string>>;
  /** Data that is staged for this volume goes into the node's pool. */
  readonly IsPooled?: true;
}
