import { importImages } from './busybox.ts';
import type { Cluster } from './cluster.ts';

/** The talks spell the repository owner of their demo images in two different ways. */
const owners = ['ippontrain', 'ippontain'];

/** A stand-in for the `slip` image without its network behavior. It runs until it receives SIGTERM. */
const slip = ['EXPOSE 8080', 'CMD ["sh", "-c", "trap \\"exit 0\\" TERM; echo slip on $HOSTNAME; sleep 86400 & wait"]'];

/** Imports the given versions of the talks' `slip` image on every node, under both owner spellings. */
export async function importSlip(cluster: Cluster, ...versions: readonly string[]): Promise<void> {
  const names = owners.flatMap((owner) => versions.map((version) => `${owner}/slip:${version}`));
  const images = Object.fromEntries(names.map((name) => [name, slip]));
  for (const node of [cluster.manager, ...cluster.workers]) await importImages(node, images);
}
