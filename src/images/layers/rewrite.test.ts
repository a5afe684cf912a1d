import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  type ArchiveEntry,
  buildArchive,
  inChunks,
  member,
  readMembers,
} from '../../../test/support/images/archive.ts';
import { randomCases } from '../../../test/support/tier.ts';
import { DEFAULT_LAYER_LIMITS, type LayerLimits } from './limits.ts';
import { type LayerInfo, rewriteLayer } from './rewrite.ts';

async function rewrite(members: readonly ArchiveEntry[], limits: Partial<LayerLimits> = {}) {
  const info: LayerInfo = { entries: 0, sizeBytes: 0, isOpaque: false };
  const source = inChunks(buildArchive(members));
  const written = await readMembers(rewriteLayer(source, { ...DEFAULT_LAYER_LIMITS, ...limits }, info));
  return { info, headers: written.map(({ header }) => header), bodies: written.map(({ body }) => body) };
}

/** Returns a one-line description of each entry in the rewritten archive. */
async function lines(...specs: readonly string[]): Promise<string[]> {
  const { headers } = await rewrite(specs.map(member));
  return headers.map(({ kind, name, linkName, xattrs }) =>
    [kind, name, linkName, ...xattrs.keys()].filter((component) => component !== '').join(' '),
  );
}

describe('names', () => {
  test('are normalized and made relative to the root', async () => {
    expect(await lines('./etc/', '/etc//passwd', 'usr/../etc/group', './')).toEqual([
      'directory etc',
      'file etc/passwd',
      'file etc/group',
      'directory ./',
    ]);
  });

  test.each(['../x', 'a/../../x', '/..', 'a/../../etc/'])('%s is rejected', async (name) => {
    await expect(lines(name)).rejects.toThrow('it is outside the image root');
  });

  test("resolve the layer's symlinks as in a chroot", async () => {
    expect(await lines('bin -> usr/bin', 'bin/sh', 'run -> /var/../run2', 'run/pid', 'up -> ../../..', 'up/x')).toEqual(
      [
        'symlink bin usr/bin',
        'file usr/bin/sh',
        'symlink run /var/../run2',
        'file run2/pid',
        'symlink up ../../..',
        'file x',
      ],
    );
  });

  test('stay inside the root through chained symlinks and hard links to symlinks', async () => {
    expect(await lines('a -> /etc', 'b -> a', 'b/f', 'h => a', 'h/g')).toEqual([
      'symlink a /etc',
      'symlink b a',
      'file etc/f',
      'hardLink h a',
      'file etc/g',
    ]);
  });

  test('are rejected for a symlink loop, a file used as a parent, or a file that replaces a directory', async () => {
    await expect(lines('a -> b', 'b -> a', 'a/x')).rejects.toThrow('too many levels of symbolic links');
    await expect(lines('a', 'a/x')).rejects.toThrow('a parent is not a directory');
    await expect(lines('d/', 'd/x', 'd')).rejects.toThrow('would replace a directory');
    await expect(lines('d/x', './')).resolves.toHaveLength(2);
  });

  test('may repeat, and the last entry wins', async () => {
    expect(await lines('a', 'a -> b', 'a', 'd/', 'd/x', 'd/')).toEqual([
      'file a',
      'symlink a b',
      'file a',
      'directory d',
      'file d/x',
      'directory d',
    ]);
  });

  test('are rejected if they are too long', async () => {
    await expect(lines('x'.repeat(256))).rejects.toThrow('longer than 255 bytes');
    await expect(lines('x/'.repeat(2100))).rejects.toThrow('longer than 4096 bytes');
  });
});

describe('hard links', () => {
  test('point to a file in the same layer', async () => {
    expect(await lines('l -> d', 'd/f', 'a => /l/f', 'b => ./a')).toEqual([
      'symlink l d',
      'file d/f',
      'hardLink a d/f',
      'hardLink b a',
    ]);
  });

  test.each([
    ['to a file outside the root', ['a => ../../etc/shadow'], 'outside the image root'],
    ['to a missing file', ['a => /etc/shadow'], 'not a file in this layer'],
    ['to a directory', ['d/', 'a => d'], 'not a file in this layer'],
    ['to a whiteout', ['.wh.w', 'a => w'], 'not a file in this layer'],
    ['to their own path before it exists', ['a => a'], 'not a file in this layer'],
  ])('%s are rejected', async (_case, specs, message) => {
    await expect(lines(...specs)).rejects.toThrow(message);
  });

  test('to themselves are dropped', async () => {
    expect(await lines('a', 'a => a')).toEqual(['file a']);
  });
});

describe('whiteouts', () => {
  test('become 0:0 devices, and opaque markers add an attribute to the otherwise unchanged directory', async () => {
    const { headers } = await rewrite([
      { name: 'd/.wh.gone' },
      { name: 'd/.wh..wh..opq' },
      { name: 'd/', kind: 'directory', mode: 0o1777, uid: 7 },
    ]);
    expect(headers).toMatchObject([
      { kind: 'characterDevice', name: 'd/gone', deviceMajor: 0, deviceMinor: 0 },
      { kind: 'directory', name: 'd', mode: 0o1777, uid: 7 },
      { kind: 'directory', name: 'd', mode: 0o1777, uid: 7, xattrs: new Map([['trusted.overlay.opaque', 'y']]) },
    ]);
  });

  test('apply only to lower layers and preserve entries of the same layer', async () => {
    expect(await lines('f', '.wh.f', 'd/x', '.wh.d', '.wh.e', 'e/')).toEqual([
      'file f',
      'file d/x',
      'characterDevice e',
      'directory e',
      'directory d trusted.overlay.opaque',
      'directory e trusted.overlay.opaque',
    ]);
  });

  test('hide all lower layers when the root is opaque', async () => {
    const { info, headers } = await rewrite([member('.wh..wh..opq')]);
    expect(info.isOpaque).toBe(true);
    expect(headers).toEqual([]);
  });

  test('stay inside the root when their path contains a symlink', async () => {
    expect(await lines('l -> /etc', 'l/.wh.passwd', 'l/.wh..wh..opq')).toEqual([
      'symlink l /etc',
      'characterDevice etc/passwd',
      'directory etc trusted.overlay.opaque',
    ]);
  });

  test.each(['.wh.', '.wh..', '.wh...', 'd/.wh...', '.wh.a/b'])(
    'with a malformed name are rejected: %s',
    async (name) => {
      await expect(lines(name)).rejects.toMatchObject({ code: 'image-layer-unsafe' });
    },
  );

  test('that are AUFS metadata are dropped', async () => {
    expect(await lines('.wh..wh.plnk/', '.wh..wh.plnk/1.2', '.wh..wh.aufs', 'a')).toEqual(['file a']);
  });
});

describe('attributes', () => {
  test('preserves setuid bits, owners, devices, times and capabilities', async () => {
    const capability = '\x01\x00\x00\x02\xff\x80\x0a\x00\x3d';
    const { headers, bodies } = await rewrite([
      {
        name: 'ping',
        mode: 0o6755,
        uid: 4_000_000_000,
        gid: 5,
        modifiedAt: '1.5',
        body: 'elf',
        xattrs: new Map([['security.capability', capability]]),
      },
      { name: 'null', kind: 'characterDevice', deviceMajor: 1, deviceMinor: 3, mode: 0o666 },
      { name: 'pipe', kind: 'fifo' },
    ]);
    expect(headers).toMatchObject([
      {
        mode: 0o6755,
        uid: 4_000_000_000,
        gid: 5,
        modifiedAt: '1.5',
        xattrs: new Map([['security.capability', capability]]),
      },
      { kind: 'characterDevice', deviceMajor: 1, deviceMinor: 3 },
      { kind: 'fifo' },
    ]);
    expect(bodies[0]).toBe('elf');
  });

  test('drops overlayfs and security module attributes', async () => {
    const names = [
      'trusted.overlay.redirect',
      'trusted.overlay.opaque',
      'user.overlay.opaque',
      'security.selinux',
      'user.mine',
    ];
    const { headers } = await rewrite([{ name: 'a', xattrs: new Map(names.map((name) => [name, 'v'])) }]);
    expect([...(headers[0]?.xattrs.keys() ?? [])]).toEqual(['user.mine']);
  });
});

describe('limits', () => {
  test('rejects a layer with too many entries', async () => {
    await expect(rewrite(['a', 'b', 'c'].map(member), { maxEntries: 2 })).rejects.toThrow('more than 2 entries');
  });
  test('rejects a layer whose headers declare too many bytes in total', async () => {
    const files = ['a', 'b'].map((name) => ({ name, body: 'x'.repeat(600) }));
    await expect(rewrite(files, { maxBytes: 1000 })).rejects.toThrow('more than 1000 bytes');
  });
});

/** Names use only a few components so that entries often interact through links, parents, whiteouts and `..`. */
const component = fc.constantFrom('a', 'b', 'c', '..', '.', '', '.wh.a', '.wh.b', '.wh..wh..opq', '.wh...', 'etc');
const name = fc.array(component, { minLength: 1, maxLength: 5 }).map((parts) => parts.join('/'));
const hostile = fc.record({
  name,
  kind: fc.constantFrom('file', 'directory', 'symlink', 'symlink', 'hardLink', 'characterDevice', 'fifo'),
  linkName: fc.oneof(
    name,
    name.map((target) => `/${target}`),
    fc.constant('../../../../tmp'),
  ),
}) as fc.Arbitrary<ArchiveEntry>;

test('never emits an entry that traverses a symlink or escapes the root, for any archive', async () => {
  await fc.assert(
    fc.property(fc.array(hostile, { maxLength: 14 }), async (members) => {
      const outcome = await rewrite(members).catch((error: unknown) => error);
      if (outcome instanceof Error) {
        expect(outcome).toMatchObject({ code: 'image-layer-unsafe' });
        return;
      }
      const links = new Set<string>();
      for (const { name: path, kind, linkName } of (outcome as Awaited<ReturnType<typeof rewrite>>).headers) {
        if (path === './') continue;
        for (const checkedPath of kind === 'hardLink' ? [path, linkName] : [path]) {
          const parts = checkedPath.split('/');
          expect(parts.some((each) => ['', '.', '..'].includes(each) || each.startsWith('.wh.'))).toBe(false);
          expect(parts.slice(0, -1).some((_, at) => links.has(parts.slice(0, at + 1).join('/')))).toBe(false);
        }
        if (kind === 'symlink' || (kind === 'hardLink' && links.has(linkName))) links.add(path);
        else links.delete(path);
      }
    }),
    { numRuns: randomCases(1500) },
  );
});
