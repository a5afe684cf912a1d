import { expect, onTestFinished, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { LINUX, sendRegistryError, TestRegistry } from '../../test/support/images/registry.ts';
import { buildLayer, NO_REGISTRIES, neverAborted } from '../../test/support/images/store.ts';
import type { ImageReplicas } from './image-replicas.ts';
import { ImageVolumes } from './image-volumes.ts';

test("reads the volumes of a private registry's image once, without its layers", async () => {
  const registry = await TestRegistry.start();
  onTestFinished(() => registry.stop());
  const { id, digest, manifest } = registry.addImage('one', [buildLayer([{ name: 'file' }])], LINUX, {
    Volumes: { '/var/lib/db': {} },
  });
  const entry = { mediaType: manifest.mediaType, digest, size: JSON.stringify(manifest).length };
  const manifests = ['amd64', 'arm64'].map((architecture) => ({ ...entry, platform: { os: 'linux', architecture } }));
  const index = { schemaVersion: 2, mediaType: 'application/vnd.oci.image.index.v1+json', manifests };
  const image = `${registry.host}/db:15@${registry.addManifest('15', index)}`;
  registry.intercept = ({ headers }, response) => {
    if (headers.authorization === `Basic ${btoa('ada:secret')}`) return false;
    response.setHeader('www-authenticate', 'Basic realm="test"');
    return sendRegistryError(response, 401, 'UNAUTHORIZED', 'authentication required');
  };
  const volumes = new ImageVolumes({
    engine: { findImage: async () => undefined },
    replicas: {} as ImageReplicas, // Only the images of the cluster have replicas.
    settings: NO_REGISTRIES,
    clock: new ManualClock(),
  });

  await expect(volumes.settingsOf(image, undefined, neverAborted)).rejects.toThrow();
  const credentials = {
    RegistryAuth: btoa(JSON.stringify({ username: 'ada', password: 'secret', serveraddress: registry.host })),
  };
  for (let count = 0; count < 2; count++)
    expect(await volumes.settingsOf(image, credentials, neverAborted)).toMatchObject({ volumes: ['/var/lib/db'] });
  expect(registry.requests.map(({ path }) => path).filter((path) => path.includes('/blobs/'))).toEqual([
    `/v2/db/blobs/${id}`,
  ]);
});
