import type { NodeId } from '../../model/index.ts';
import { replicationError } from '../../replication/index.ts';
import type { MemberContext } from '../context.ts';
import { queryImageNeeded, serveNeededImages } from '../disk/needed-images.ts';
import { fetchImage, serveImages } from '../images/image-exchange.ts';
import { ManagerImageResolver } from '../images/image-resolver.ts';
import { ImageSearch } from '../images/image-search.ts';
import type { MemberConnections } from './member-connections.ts';

/** A member's part in the exchange of images. It serves images to other nodes, and fetches images from them. */
export class MemberImages {
  /** Only managers can use it. */
  readonly resolver: ManagerImageResolver;
  readonly #context: MemberContext;
  readonly #nodeId: NodeId;
  readonly #connections: MemberConnections;
  readonly #search: ImageSearch;

  constructor(context: MemberContext, nodeId: NodeId, connections: MemberConnections) {
    const { peers } = connections;
    this.#context = context;
    this.#nodeId = nodeId;
    this.#connections = connections;
    this.#search = new ImageSearch({ ...context, ...context.node, nodeId, peers, workers: () => this.#workers() });
    serveImages(peers, { ...context.node, search: this.#search }, () => connections.manager);
    serveNeededImages(peers, () => connections.manager);
    this.resolver = new ManagerImageResolver({
      nodeId,
      peers,
      lookup: context.node.imageLookup,
      clock: context.clock,
      log: context.log,
      prefersLocalImages: context.configuration.preferLocalImages,
      view: () => {
        if (connections.manager === undefined) throw replicationError('manager-starting');
        return connections.manager.view();
      },
    });
  }

  /** Copies an image from another node. See `fetchImage`. */
  fetch(reference: string, signal: AbortSignal): ReturnType<typeof fetchImage> {
    const { peers, knownManagers } = this.#connections;
    const options = { ...this.#context, ...this.#context.node, nodeId: this.#nodeId, peers, search: this.#search };
    return fetchImage(options, knownManagers.rotated(), reference, signal);
  }

  /** Asks a manager whether the cluster still needs the image with these references. */
  isNeeded(references: readonly string[]): Promise<boolean> {
    const { peers, authoritativeManager, knownManagers } = this.#connections;
    return queryImageNeeded({ peers, local: authoritativeManager, others: knownManagers.rotated() }, references);
  }

  async close(): Promise<void> {
    await this.#search.close();
  }

  #workers(): readonly NodeId[] {
    return [...(this.#connections.manager?.view().list('node') ?? [])]
      .filter(({ Internal }) => Internal.Role === 'worker')
      .map(({ ID }) => ID);
  }
}
