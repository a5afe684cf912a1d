import type { Static } from 'typebox';
import { bool, string, struct } from '../json/schema.ts';

/** The full name of a Git object, in SHA-1 or SHA-256. */
export const COMMIT_ID = /^([0-9a-f]{40}|[0-9a-f]{64})$/;

/** The commit from which a revision was deployed. The client reports it, so it proves nothing. */
export const revisionSourceSchema = struct('ruche.RevisionSource', {
  Commit: string(),
  Subject: string(),
  Branch: string(),
  /** Tracked files had uncommitted changes, or Git did not track one of the Compose files. */
  IsDirty: bool(),
});
export type RevisionSource = Static<typeof revisionSourceSchema>;
