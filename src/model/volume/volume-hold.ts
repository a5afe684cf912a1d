import { LEVEL_0_3 } from '../cluster/feature-level.ts';
import { distinctKeys, type Kind } from '../kind.ts';
import type { InternalMeta, Meta } from '../meta.ts';

/** Keeps the tasks of some slots stopped while an operation changes their volumes. See `src/control/holds`. */
export interface VolumeHold extends Meta {
  readonly ID: string;
  readonly Spec: {
    /** The keys of the slots, as `slotKey` returns them. */
    readonly Slots: readonly string[];
    /** Completes the status of a waiting task, "waiting for …". */
    readonly Reason: string;
  };
  readonly Internal: InternalMeta;
}

export const volumeHoldKind: Kind<VolumeHold, 'slot'> = {
  level: LEVEL_0_3,
  indexes: { slot: ({ Spec }) => distinctKeys(Spec.Slots) },
};
