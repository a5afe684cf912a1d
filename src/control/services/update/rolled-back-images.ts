import { currentPinOf, labelValue, pinDigest, type Service } from '../../../model/index.ts';

/** The number of rolled-back images that a service remembers. A tag rarely returns to an older one. */
const MAX_ROLLED_BACK_IMAGES = 16;

/**
 * Records the image that a rollback has left, so that `ruche.image.watch` does not deploy it again. Services without
 * that label are returned unchanged.
 *
 * @param restored The service after the rollback.
 */
export function withRolledBackImage(restored: Service, before: Service): Service {
  const isWatched = [restored, before].some(({ Spec }) => labelValue(Spec, 'ruche.image.watch') !== undefined);
  const abandoned = currentPinOf(before);
  if (!isWatched || abandoned === undefined) return restored;
  const digests = new Set([...(before.Internal.RolledBackImages ?? []), pinDigest(abandoned)]);
  // The rollback may have kept the image, or it may have undone an earlier rollback.
  const current = currentPinOf(restored);
  if (current !== undefined) digests.delete(pinDigest(current));
  const RolledBackImages = [...digests].slice(-MAX_ROLLED_BACK_IMAGES);
  return { ...restored, Internal: { ...restored.Internal, RolledBackImages } };
}
