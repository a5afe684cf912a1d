import { expect, test } from 'vitest';
import {
  type ApiImage,
  hasCurrentImages,
  imageNames,
  SOURCES_LABEL,
  sourcesLabelValue,
  VERSIONS,
} from './image-list.ts';

function imagesBuiltFrom(stamp: string): readonly ApiImage[] {
  return Object.entries(VERSIONS).flatMap(([program, versions]) =>
    versions.map((version) => ({
      RepoTags: imageNames(program, version),
      Labels: { [SOURCES_LABEL]: sourcesLabelValue(program, version, stamp) },
    })),
  );
}

/** Simulates `docker tag TARGET NAME`, or `docker rmi NAME` if there is no target. */
function retag(images: readonly ApiImage[], name: string, target?: string): readonly ApiImage[] {
  return images.map((image) => {
    const others = (image.RepoTags ?? []).filter((tag) => tag !== name);
    return { ...image, RepoTags: target !== undefined && others.includes(target) ? [...others, name] : others };
  });
}

test('reuses cached images and ignores unrelated ones', () => {
  const others = [{ RepoTags: null, Labels: null }, { RepoTags: ['busybox:latest'] }];
  expect(hasCurrentImages([...others, ...imagesBuiltFrom('now')], 'now')).toBe(true);
});

test('does not reuse images built from other sources', () => {
  expect(hasCurrentImages(imagesBuiltFrom('before'), 'now')).toBe(false);
});

test('does not reuse images when a tag was removed or moved to another version', () => {
  const name = 'ippontain/slip:v0.0.1';
  expect(hasCurrentImages(retag(imagesBuiltFrom('now'), name), 'now')).toBe(false);
  expect(hasCurrentImages(retag(imagesBuiltFrom('now'), name, 'ippontain/slip:v0.0.3'), 'now')).toBe(false);
});
