import { trustedRoots } from '../../../ca/index.ts';
import type { Node, NodeRole } from '../../../model/index.ts';
import type { ClusterLevel, Trust } from '../../../rpc/index.ts';
import type { View } from '../../../store/index.ts';

/** What all nodes go by, as they were told last: the roots that they are to trust, and the feature level. */
export class ClusterTerms {
  readonly #view: View;
  #told = '';

  constructor(view: View) {
    this.#view = view;
  }

  get areNews(): boolean {
    return this.#text !== this.#told;
  }

  noteTold(): void {
    this.#told = this.#text;
  }

  /** What a node is to the cluster, and what it is to go by. */
  place({ Internal: { Role, WantedIssuer } }: Node): { role: NodeRole; trust: Trust; level?: ClusterLevel } {
    const level = this.#level;
    return {
      role: Role,
      trust: { rootCertificates: this.#roots, ...(WantedIssuer !== undefined && { wantedIssuer: WantedIssuer }) },
      ...(level !== undefined && { level }),
    };
  }

  get #roots(): readonly string[] {
    const cluster = this.#view.cluster();
    return cluster === undefined ? [] : trustedRoots(cluster);
  }

  get #level(): ClusterLevel | undefined {
    const cluster = this.#view.cluster();
    if (cluster === undefined) return undefined;
    const { FeatureLevel: featureLevel, FeatureVersion: featureVersion } = cluster.Internal;
    return { featureLevel, ...(featureVersion !== undefined && { featureVersion }) };
  }

  get #text(): string {
    return `${this.#level?.featureLevel} ${this.#roots.join('')}`;
  }
}
