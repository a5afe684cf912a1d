import { dirname, join } from 'node:path';
import { packImages, writeArchive } from '../../src/engine/embedded/images/index.ts';
import { EXAMPLE, labelOf, namesOf, SOURCES_LABEL, VERSIONS } from './image-list.ts';

/** An archive with all images of the demo, on the Node.js that runs this; `stamp`: of their sources. */
export async function* demoImages(stamp: string): AsyncGenerator<Buffer> {
  const images = await Promise.all([
    pack('poule', stamp, []),
    pack('slip', stamp, [
      'HEALTHCHECK --interval=2s --retries=3 --start-period=2s --start-interval=500ms CMD ["node", "/slip/health.mjs"]',
    ]),
  ]);
  yield* writeArchive(images.flat());
}

function pack(name: keyof typeof VERSIONS, stamp: string, own: readonly string[]) {
  const files = {
    folder: join(EXAMPLE, name),
    place: `/${name}`,
    programs: ['node'],
    searchPath: dirname(process.execPath),
  };
  const changes = [
    `ENTRYPOINT ["node", "/${name}/${name}.mjs"]`,
    'EXPOSE 8080',
    'USER nobody',
    'ENV HOME=/tmp',
    ...own,
  ];
  return packImages(
    files,
    VERSIONS[name].map((version) => ({
      names: namesOf(name, version),
      changes: [...changes, `ENV VERSION=${version}`, `LABEL ${SOURCES_LABEL}=${labelOf(name, version, stamp)}`],
    })),
  );
}
