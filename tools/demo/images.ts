import { dirname, join } from 'node:path';
import { packImages, writeArchive } from '../../src/images/index.ts';
import { EXAMPLE, imageNames, SOURCES_LABEL, sourcesLabelValue, VERSIONS } from './image-list.ts';

/**
 * Yields an archive of all demo images, built on the running Node.js binary. `stamp` is the fingerprint of their
 * sources.
 */
export async function* demoImages(stamp: string): AsyncGenerator<Buffer> {
  const images = await Promise.all([
    pack('poule', stamp, []),
    pack('notes', stamp, []),
    pack('slip', stamp, [
      'HEALTHCHECK --interval=2s --retries=3 --start-period=2s --start-interval=500ms CMD ["node", "/slip/health.mjs"]',
    ]),
  ]);
  yield* writeArchive(images.flat());
}

function pack(name: keyof typeof VERSIONS, stamp: string, extraChanges: readonly string[]) {
  const files = {
    folder: join(EXAMPLE, name),
    destination: `/${name}`,
    // The shell and its tools are for the dashboard's terminal.
    programs: ['node', 'sh', 'ls', 'cat', 'env', 'sleep'],
    searchPath: `${dirname(process.execPath)}:/usr/bin:/bin`,
  };
  const changes = [
    `ENTRYPOINT ["node", "/${name}/${name}.mjs"]`,
    'EXPOSE 8080',
    'USER nobody',
    'ENV HOME=/tmp',
    ...extraChanges,
  ];
  return packImages(
    files,
    VERSIONS[name].map((version) => ({
      names: imageNames(name, version),
      changes: [
        ...changes,
        `ENV VERSION=${version}`,
        `LABEL ${SOURCES_LABEL}=${sourcesLabelValue(name, version, stamp)}`,
      ],
    })),
  );
}
