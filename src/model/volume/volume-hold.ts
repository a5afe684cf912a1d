import type { ServiceId } from '../ids.ts';
import { distinctKeys, type Kind } from '../kind.ts';
import type { InternalMeta, Meta } from '../meta.ts';

/** Keeps the tasks of some slots stopped while an operation changes their volumes. See `src/control/volumes/holds`. */
export interface VolumeHold extends Meta {
  readonly ID: string;
  readonly Spec: {
    /** The keys of the slots, as `slotKey` returns them. */
    readonly Slots: readonly string[];
    /** Also holds every service and job of this stack, including those that are added later. */
    readonly Stack?: string;
    /** Also holds every slot of these services. Only the restore of a cluster sets it, before any manager runs. */
    readonly ServiceIDs?: readonly ServiceId[];
    /** The key of a slot that no hold on its stack applies to. A hold on the slot itself still does. */
    readonly ExemptSlot?: string;
    /** Lets one of `Slots` run while it loads a dump. */
    readonly AllowsLoading?: true;
    /** Replaces all waiting tasks when their service changes, whatever the pace of its update. */
    readonly UpdatesTasks?: true;
    /** Stops each task only after the held tasks that depend on it. A failover cannot wait for those, because they may hang. */
    readonly StopsInOrder?: true;
    /** Completes the status of a waiting task, "waiting for …". */
    readonly Reason: string;
  };
  readonly Internal: InternalMeta;
}

export const volumeHoldKind: Kind<VolumeHold, 'slot' | 'stack' | 'service'> = {
  indexes: {
    slot: ({ Spec }) => distinctKeys(Spec.Slots),
    stack: ({ Spec }) => Spec.Stack,
    service: ({ Spec }) => distinctKeys(Spec.ServiceIDs),
  },
};
