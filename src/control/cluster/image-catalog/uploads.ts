import type { Instant } from '../../../base/index.ts';
import { type ImageUpload, imageUploadId, normalImageTag, parentStackOf } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { initialMeta } from '../../runtime/write-context.ts';
import { putIfUnchanged, unchanged } from '../../runtime/writes.ts';
import { neededImages } from './uses.ts';

/** An uploaded name is removed when nothing has needed its images for this long. */
export const UNUSED_UPLOAD_RETENTION_MS = 7 * 24 * 3_600_000;

/** Limits what one operator can add to the cluster state. */
const MAX_UPLOADS_PER_STACK = 1_000;

/** Returns the upload that a reference names for a service of `stack`. A preview's own name hides its stack's, and that hides the cluster's. */
export function findUpload(view: View, stack: string | undefined, reference: string): ImageUpload | undefined {
  if (reference.includes('@')) return undefined;
  return (
    view.get('imageUpload', imageUploadId(stack, reference)) ??
    view.get('imageUpload', imageUploadId(parentStackOf(stack), reference)) ??
    view.get('imageUpload', imageUploadId(undefined, reference))
  );
}

/**
 * Returns the transaction that creates a name or moves it to other images.
 *
 * @throws {RucheError} `too-many-uploads`
 */
export function uploadCreation(
  view: View,
  spec: ImageUpload['Spec'],
  Uploader: ImageUpload['Internal']['Uploader'],
  now: Instant,
): Transaction {
  const ID = imageUploadId(spec.Stack, spec.Name);
  const stored = view.get('imageUpload', ID);
  const siblings = [...view.list('imageUpload')].filter(({ Spec }) => Spec.Stack === spec.Stack);
  if (stored === undefined && siblings.length >= MAX_UPLOADS_PER_STACK)
    throw controlError('too-many-uploads', { limit: MAX_UPLOADS_PER_STACK });
  const object: ImageUpload = {
    ...(stored ?? { ID, ...initialMeta(view, now) }),
    Spec: { ...spec, Name: normalImageTag(spec.Name) },
    Internal: { Revision: 0, ...(Uploader && { Uploader }) },
  };
  return { preconditions: [], changes: [{ kind: 'put', table: 'imageUpload', object, newVersion: true }] };
}

/** Returns the transactions that record which uploaded names are unused, and that remove those unused for too long. */
export function uploadExpiry(view: View, now: Instant): Transaction[] {
  const needed = neededImages(view);
  const transactions: Transaction[] = [];
  for (const upload of view.list('imageUpload')) {
    const { UnusedSince, ...Internal } = upload.Internal;
    const isUsed = upload.Spec.Images.some(({ ID }) => needed.has(ID));
    if (isUsed) {
      if (UnusedSince !== undefined) transactions.push(putIfUnchanged('imageUpload', { ...upload, Internal }));
    } else if (UnusedSince === undefined) {
      transactions.push(putIfUnchanged('imageUpload', { ...upload, Internal: { ...Internal, UnusedSince: now } }));
    } else if (now - UnusedSince >= UNUSED_UPLOAD_RETENTION_MS) {
      const removal = { kind: 'remove', table: 'imageUpload', id: upload.ID } as const;
      transactions.push({ preconditions: [unchanged('imageUpload', upload)], changes: [removal] });
    }
  }
  return transactions;
}
