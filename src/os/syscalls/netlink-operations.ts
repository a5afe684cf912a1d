// The thread's side of `Netlink`. Each function takes the path of the host's namespace first.
import { closeSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { messageOf } from '../../base/index.ts';
import { errorCode, ifExists } from '../processes.ts';
import { encodeRequest, IFLA, LINK_HEADER_BYTES, type MessageRequest, RTM, selectLink } from './netlink-messages.ts';
import { describeRequest, type NamespaceRequest, type NetlinkRequest, type SysctlRequest } from './netlink-requests.ts';
import { attribute, findAttribute, int32, NetlinkSocket } from './netlink-socket.ts';
import { addNamespace, deleteNamespace, inNetwork, namespacePath } from './network-namespaces.ts';

const IF_OPER_UP = 6;
const NETNSA = { NSID: 1, FD: 3 } as const;
/** As the ID of a namespace, this means that it has none, or that the kernel should choose one. */
const NO_ID = -1;
/** The size of `struct rtgenmsg`, with its padding. */
const ID_HEADER_BYTES = 4;

export interface ApplyOptions {
  /** Applies the remaining requests after one has failed. */
  readonly isForced?: boolean;
  /** Skips a request whose link does not exist. */
  readonly ignoresMissingLinks?: boolean;
}

/** Applies the requests in order, and returns a description of the first failure. Throws if the namespace is missing. */
export function applyRequests(
  hostPath: string,
  namespace: string,
  requests: readonly NetlinkRequest[],
  { isForced = false, ignoresMissingLinks = false }: ApplyOptions,
): string | undefined {
  return inNetwork(pathOf(hostPath, namespace), () => {
    using connection = new Connection(hostPath);
    let firstFailure: string | undefined;
    for (const request of requests) {
      try {
        applyRequest(request, connection);
      } catch (error) {
        if (ignoresMissingLinks && errorCode(error) === 'ENODEV') continue;
        firstFailure ??= `${describeRequest(request)}: ${messageOf(error)}`;
        if (!isForced) break;
      }
    }
    return firstFailure;
  });
}

/** Returns the links that exist but do not forward packets yet. Throws if the namespace is missing. */
export function linksNotUp(hostPath: string, namespace: string, names: readonly string[]): readonly string[] {
  using socket = inNetwork(pathOf(hostPath, namespace), () => new NetlinkSocket());
  return names.filter((name) => {
    try {
      const attributes = socket.query(RTM.GETLINK, ...selectLink(name)).subarray(LINK_HEADER_BYTES);
      return findAttribute(attributes, IFLA.OPERSTATE)?.[0] !== IF_OPER_UP;
    } catch (error) {
      if (errorCode(error) === 'ENODEV') return false;
      throw error;
    }
  });
}

/** Returns the names of the namespaces that exist, by their IDs on the host. Assigns an ID to those that have none. */
export function assignNamespaceIds(hostPath: string, names: readonly string[]): ReadonlyMap<number, string> {
  using socket = inNetwork(hostPath, () => new NetlinkSocket());
  const namesById = new Map<number, string>();
  for (const name of names) {
    using files = new DisposableStack();
    const fd = ifExists(() => files.adopt(openSync(namespacePath(name), 'r'), closeSync));
    const id = fd === undefined ? undefined : assignNamespaceId(socket, fd);
    if (id !== undefined) namesById.set(id, name);
  }
  return namesById;
}

/** Returns `undefined` if the file is not a namespace, because another process is creating or removing it. */
function assignNamespaceId(socket: NetlinkSocket, fd: number): number | undefined {
  const selector = [Buffer.alloc(ID_HEADER_BYTES), attribute(NETNSA.FD, int32(fd))];
  try {
    socket.change({ type: RTM.NEWNSID, flags: 0, parts: [...selector, attribute(NETNSA.NSID, int32(NO_ID))] });
  } catch (error) {
    if (errorCode(error) === 'EINVAL') return undefined;
    if (errorCode(error) !== 'EEXIST') throw error;
  }
  const attributes = socket.query(RTM.GETNSID, ...selector).subarray(ID_HEADER_BYTES);
  return findAttribute(attributes, NETNSA.NSID)?.readInt32LE();
}

function pathOf(hostPath: string, namespace: string): string {
  return namespace === '' ? hostPath : namespacePath(namespace);
}

function applyRequest(request: NetlinkRequest, connection: Connection): void {
  if (request.object === 'namespace') changeNamespace(request, connection);
  else if (request.object === 'sysctl') setSysctl(request);
  else connection.send(request);
}

function changeNamespace({ action, name, hasLoopback }: NamespaceRequest, { hostPath }: Connection): void {
  if (action === 'delete') {
    deleteNamespace(name);
    return;
  }
  addNamespace(name);
  if (!hasLoopback) return;
  using inside = inNetwork(namespacePath(name), () => new Connection(hostPath));
  inside.send({ object: 'link', action: 'set', link: { name: 'lo', isUp: true } });
}

function setSysctl({ name, value, ifEqualTo }: SysctlRequest): void {
  if (name.split('/').includes('..')) throw new Error('the name is invalid');
  const path = `/proc/sys/net/${name}`;
  ifExists(() => {
    // An unchanged value is not written, because /proc/sys is read-only in some containers that act as hosts.
    const current = readFileSync(path, 'utf8').trim();
    const isKept = current === value || (ifEqualTo !== undefined && current !== ifEqualTo);
    if (!isKept) writeFileSync(path, `${value}\n`, { flag: 'r+' });
  });
}

/** Sends requests to the namespace that the thread is in when the connection is opened. */
class Connection implements Disposable {
  readonly hostPath: string;
  readonly #socket = new NetlinkSocket();
  /** Thousands of neighbor entries can refer to one device. */
  readonly #linkIndexes = new Map<string, number>();

  constructor(hostPath: string) {
    this.hostPath = hostPath;
  }

  send(request: MessageRequest): void {
    using files = new DisposableStack();
    const message = encodeRequest(request, {
      linkIndex: (name) => this.#linkIndex(name),
      openNamespace: (name) => files.adopt(openSync(pathOf(this.hostPath, name), 'r'), closeSync),
    });
    // A link that is deleted and added again has a new index.
    if (request.object === 'link' && request.action !== 'set') this.#linkIndexes.clear();
    this.#socket.change(message);
  }

  #linkIndex(name: string): number {
    const indexOffset = 4;
    const index =
      this.#linkIndexes.get(name) ?? this.#socket.query(RTM.GETLINK, ...selectLink(name)).readInt32LE(indexOffset);
    this.#linkIndexes.set(name, index);
    return index;
  }

  [Symbol.dispose](): void {
    this.#socket[Symbol.dispose]();
  }
}
