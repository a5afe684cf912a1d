import type { Instant } from '../base/index.ts';
import type { Permissions, StandbyResponses } from '../model/index.ts';
import type { View } from '../store/index.ts';

/** What a manager knows about the standbys of its cluster. */
export interface ProtectionSource {
  readonly view: View;
  /** The current store time. */
  readonly now: Instant;
  readonly responses: StandbyResponses;
  /** The results have only the volumes and the services that these cover. */
  readonly permissions?: Permissions | undefined;
}
