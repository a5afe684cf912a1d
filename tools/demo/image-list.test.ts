import { expect, test } from 'vitest';
import { areAllAmong, labelOf, namesOf, type ShownImage, SOURCES_LABEL, VERSIONS } from './image-list.ts';

function packedOf(stamp: string): readonly ShownImage[] {
  return Object.entries(VERSIONS).flatMap(([program, versions]) =>
    versions.map((version) => ({
      RepoTags: namesOf(program, version),
      Labels: { [SOURCES_LABEL]: labelOf(program, version, stamp) },
    })),
  );
}

/** As `docker tag` leaves them, or `docker rmi` without an `heir`. */
function renamed(images: readonly ShownImage[], name: string, heir?: string): readonly ShownImage[] {
  return images.map((image) => {
    const others = (image.RepoTags ?? []).filter((tag) => tag !== name);
    return { ...image, RepoTags: heir !== undefined && others.includes(heir) ? [...others, name] : others };
  });
}

test('kept images serve again, whatever else is beside them', () => {
  const others = [{ RepoTags: null, Labels: null }, { RepoTags: ['busybox:latest'] }];
  expect(areAllAmong([...others, ...packedOf('now')], 'now')).toBe(true);
});

test('those of other sources do not', () => {
  expect(areAllAmong(packedOf('before'), 'now')).toBe(false);
});

test('nor do they when a name was removed, or given to another version', () => {
  const name = 'ippontain/slip:v0.0.1';
  expect(areAllAmong(renamed(packedOf('now'), name), 'now')).toBe(false);
  expect(areAllAmong(renamed(packedOf('now'), name, 'ippontain/slip:v0.0.3'), 'now')).toBe(false);
});
