/** What the cluster keeps of a removed stack or volume, beside the data on its nodes. See docs/design/copies.md. */

import type { Instant } from '../../base/index.ts';
import type { NodeId } from '../ids.ts';
import { distinctKeys, type Kind } from '../kind.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import type { Config } from '../secret/config.ts';
import type { Secret } from '../secret/secret.ts';
import type { Timestamp } from '../timestamp.ts';
import type { RemovedRecord } from '../volume/removed-record.ts';
import type { VolumeRecord } from '../volume/volume-record.ts';
import type { JobResult } from './job-result.ts';
import type { RevisionContent } from './revision.ts';
import type { RevisionRecord } from './stack.ts';
import type { StackVariables } from './variables.ts';

/** The revision that a stack was running. Its content also refers to the files that the cluster has kept for it. */
export interface TrashedRevision {
  readonly Record: RevisionRecord;
  readonly Content: RevisionContent;
  readonly TracksDataSince?: number;
  readonly JobResults?: readonly JobResult[];
}

export type TrashedItem =
  | ({ readonly Kind: 'revision' } & TrashedRevision)
  | { readonly Kind: 'stackVariables'; readonly Object: StackVariables }
  | { readonly Kind: 'secret'; readonly Object: Secret }
  | { readonly Kind: 'config'; readonly Object: Config }
  | { readonly Kind: 'volumeRecord'; readonly Object: VolumeRecord }
  /** The records that one name on one node has had, oldest first. They are not a part of a stack's removal. */
  | { readonly Kind: 'removedRecords'; readonly NodeID: NodeId; readonly Records: readonly RemovedRecord[] };

/** One object of a removed stack. They are stored one by one, because each can fill an entry of the Raft log. */
export interface TrashedObject extends Meta {
  readonly ID: string;
  readonly Spec: {
    /** It is absent for `removedRecords`, and for a secret or config that was removed by itself. */
    readonly Stack?: string;
    /** The time of day at which the removal started. It is the same for all objects of one removal. */
    readonly RemovedAt: Timestamp;
    /** The store time from which its seven days count. */
    readonly TrashedAt: Instant;
  };
  readonly Internal: InternalMeta & { readonly Item: TrashedItem };
}

export const trashedObjectKind: Kind<TrashedObject, 'stack' | 'record'> = {
  indexes: {
    stack: ({ Spec }) => Spec.Stack,
    record({ Internal: { Item } }) {
      if (Item.Kind === 'volumeRecord') return Item.Object.ID;
      return Item.Kind === 'removedRecords' ? distinctKeys(Item.Records.map(({ ID }) => ID)) : undefined;
    },
  },
};
