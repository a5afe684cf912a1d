import { imageReferenceOf } from '../../../../../model/index.ts';
import type { Fact } from '../../../../runtime/fact.ts';
import { type Finding, finding } from '../../../../runtime/write-context.ts';
import { hasPin, type ServiceChange } from '../../revisions/compare.ts';
import type { ImagePaths } from './implicit-volumes.ts';

/**
 * Asks before a service gets an image that could not be read. Only the image says where its data is, and whether it is a
 * database that cannot open that data. A service that keeps its image keeps the volumes that it has.
 */
export function unreadImageOmissions(
  changes: readonly ServiceChange[],
  images: ReadonlyMap<string, Fact<ImagePaths>> | undefined,
): Finding[] {
  return changes.flatMap(({ name, live, desired }) => {
    const image = images?.get(name);
    if (image?.state !== 'unknown' || !getsOtherImage({ live, desired })) return [];
    const message = `${name}: ${image.cause}. Check that name and its tag. If only the nodes can get the image, mount a named volume at each VOLUME of it, because that data would be lost with each task`;
    return { ...finding('omission', 'image', name, message), accept: `image:${name}` };
  });
}

function getsOtherImage({ live, desired }: Pick<ServiceChange, 'live' | 'desired'>): boolean {
  if (live === undefined || desired === undefined) return desired !== undefined;
  return imageReferenceOf(live.Spec) !== imageReferenceOf(desired.Spec) || !hasPin(live, desired);
}
