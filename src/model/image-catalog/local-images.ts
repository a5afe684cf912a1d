import { projectDirectories } from '../project/directories.ts';
import { downloadPinOf, pinOf } from '../spec/image.ts';
import type { TaskTemplate } from '../spec/task-template.ts';

/**
 * Returns the IDs of the images without a registry that the tasks of a template may run, one for each platform. While a
 * tag is being resolved again, these are the images of its last pin, because the resolution may fall back to them.
 */
export function containerImageIds({ Spec, Image }: Pick<TaskTemplate, 'Spec' | 'Image'>): readonly string[] {
  const pin = Image?.State === 'resolving' ? Image.LastPin : pinOf(Image);
  if (pin?.Source === 'cluster') return pin.Images.map(({ ID }) => ID);
  const digits = /^(?:sha256:)?([0-9a-f]{64})$/.exec(Spec.ContainerSpec?.Image ?? '')?.[1];
  return digits === undefined ? [] : [`sha256:${digits}`];
}

/** Returns the IDs of all images that the tasks of a template get from the managers, including those with the files of their project. */
export function localImageIds(template: Pick<TaskTemplate, 'Spec' | 'Image'>): readonly string[] {
  return [...containerImageIds(template), ...projectDirectories(template.Spec).flatMap(({ Image }) => Image ?? [])];
}

/** Returns the IDs of the images that a manager may send for a template. Those of a registry stand in for a pull that has failed. */
export function transferableImageIds(template: Pick<TaskTemplate, 'Spec' | 'Image'>): readonly string[] {
  const pinned = downloadPinOf(template.Image)?.Images ?? [];
  return [...localImageIds(template), ...pinned.map(({ ID }) => ID)];
}
