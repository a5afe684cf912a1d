// The dashboard imports this file, so it must import only types and files with the same rule.
import { parseRouteHost } from '../address/host-name.ts';
import type { Grant, Privilege } from './grant.ts';
import { parentStackOf } from './preview-name.ts';
import { roleCountsFor, roleOfStackName } from './service-role.ts';

interface GrantOwner {
  readonly Name: string;
  readonly Grants: readonly Grant[];
}

/** What a list of grants permits. The stack `undefined` stands for the objects outside stacks. */
export class Permissions {
  readonly grants: readonly Grant[];
  /** The user with all their grants, of which a token may have only a part. Unset if the grants come from groups. */
  readonly owner: GrantOwner | undefined;
  readonly #grantedAt: number;
  readonly #clones: readonly string[];

  /**
   * @param grantedAt The wall time in milliseconds since which the grants have been as they are.
   * @param clones The stacks of the clones that the caller has started.
   */
  constructor(
    grants: readonly Grant[],
    grantedAt = Number.NEGATIVE_INFINITY,
    owner?: GrantOwner,
    clones: readonly string[] = [],
  ) {
    this.#clones = clones;
    this.grants = grants;
    this.owner = owner;
    this.#grantedAt = grantedAt;
  }

  /**
   * Reports whether the grants are known to have covered a stack's name at a time. A name can be given to another team
   * after its stack was removed, and that team must not get the data of the first one.
   */
  hasOperatedSince(stack: string | undefined, time: string): boolean {
    return this.operates(undefined) || (this.operates(stack) && this.#grantedAt <= Date.parse(time));
  }

  get isAdmin(): boolean {
    return this.grants.some(({ Role }) => Role === 'admin');
  }

  get viewsAllStacks(): boolean {
    return this.views(undefined);
  }

  /** The images in a node's engine belong to no stack. */
  get viewsNodeImages(): boolean {
    return this.viewsAllStacks || this.allows('images');
  }

  get operatesAnyStack(): boolean {
    return this.grants.some(({ Role }) => Role !== 'viewer');
  }

  views(stack: string | undefined): boolean {
    return this.grants.some((grant) => covers(grant, undefined) || this.#covers(grant, stack));
  }

  /** Reports whether the images of a stack are visible. Its previews can run them. */
  viewsImagesOf(stack: string | undefined): boolean {
    return this.views(stack) || this.grants.some(({ Stack }) => Stack === stack);
  }

  operates(stack: string | undefined): boolean {
    return this.operatorGrant(stack) !== undefined;
  }

  /** Returns the first grant that allows changes to a stack. */
  operatorGrant(stack: string | undefined): Grant | undefined {
    return this.grants.find((grant) => grant.Role !== 'viewer' && this.#covers(grant, stack));
  }

  /** Reports whether the privilege is granted for the objects of a stack. */
  allowsIn(stack: string | undefined, privilege: Privilege): boolean {
    return this.grants.some((grant) => this.#covers(grant, stack) && includes(grant, privilege));
  }

  /** Reports whether any grant has the privilege. */
  allows(privilege: Privilege): boolean {
    return this.grants.some((grant) => includes(grant, privilege));
  }

  /**
   * A clone has data and secrets whose originals may need privileges, although its own specs need none. So it is open only to
   * administrators, and to the caller who was authorized for it. A grant for previews never covers one.
   */
  #covers(grant: Grant, stack: string | undefined): boolean {
    if (stack === undefined || roleCountsFor(roleOfStackName(stack), 'viewers')) return covers(grant, stack);
    return grant.Role === 'admin' || (this.#clones.includes(stack) && covers(grant, parentStackOf(stack)));
  }
}

function covers({ Stack, PreviewsOnly }: Grant, stack: string | undefined): boolean {
  if (Stack === undefined) return !PreviewsOnly;
  return Stack === stack ? !PreviewsOnly : Stack === parentStackOf(stack);
}

function includes({ Role, Allow = [] }: Grant, privilege: Privilege): boolean {
  return Role === 'admin' || Allow.some((allowed) => implies(allowed, privilege));
}

function implies(allowed: string, privilege: Privilege): boolean {
  if (allowed === privilege || allowed === privilege.split(':')[0]) return true;
  const [, first, last] = /^port:(\d+)-(\d+)$/.exec(allowed) ?? [];
  if (first !== undefined && privilege.startsWith('port:')) {
    const port = Number(privilege.slice('port:'.length));
    return Number(first) <= port && port <= Number(last);
  }
  if (!allowed.startsWith('host:') || !privilege.startsWith('host:')) return false;
  return coversHost(allowed.slice('host:'.length), privilege.slice('host:'.length));
}

/** `*.example.com` covers all names below example.com, at any depth, but not example.com itself. */
function coversHost(written: string, host: string): boolean {
  const pattern = parseRouteHost(written) ?? written;
  return pattern.startsWith('*.') ? host.endsWith(pattern.slice(1)) : host === pattern;
}
