import { imageReferenceOf, normalImageTag } from '../../model/index.ts';
import type { StackBuild, StackService } from './stack.ts';

/** Reports whether a service without the key `build` runs the result of another service's build, because it has one of its names. */
export function namesResultOf({ spec }: StackService, { image, tags = [] }: StackBuild): boolean {
  const reference = imageReferenceOf(spec);
  return !reference.includes('@') && [image, ...tags].map(normalImageTag).includes(normalImageTag(reference));
}
