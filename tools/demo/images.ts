import { dirname, join } from 'node:path';
import { packImages, writeArchive } from '../../src/engine/embedded/images/index.ts';

const example = join(import.meta.dirname, '../../examples/slip-poule');
/** One talk spells them this way, another that way. */
const owners = ['ippontrain', 'ippontain'];
/** v0.0.3 and v3.0.0 fail their health checks, v4.0.0 tells a secret. */
const versions = {
  slip: ['v0.0.1', 'v0.0.2', 'v0.0.3', 'v1.0.0', 'v2.0.0', 'v3.0.0', 'v4.0.0'],
  poule: ['v0.0.1'],
};

/** An archive with all images of the demo, on the Node.js that runs this. */
export async function* demoImages(): AsyncGenerator<Buffer> {
  const images = await Promise.all([
    pack('poule', []),
    pack('slip', [
      'HEALTHCHECK --interval=2s --retries=3 --start-period=2s --start-interval=500ms CMD ["node", "/slip/health.mjs"]',
    ]),
  ]);
  yield* writeArchive(images.flat());
}

function pack(name: keyof typeof versions, own: readonly string[]) {
  const files = {
    folder: join(example, name),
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
    versions[name].map((version) => ({
      names: owners.map((owner) => `${owner}/${name}:${version}`),
      changes: [...changes, `ENV VERSION=${version}`],
    })),
  );
}
