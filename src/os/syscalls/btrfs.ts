import { closeSync, constants, openSync } from 'node:fs';
import { call } from './native.ts';

/** BTRFS_IOC_GET_SUBVOL_INFO and its structure, from linux/btrfs.h. They are the same on amd64 and arm64. */
const GET_SUBVOL_INFO = 0x81f8943cn;
const INFO_BYTES = 504;
const GENERATION_OFFSET = 280;
const OTRANSID_OFFSET = 352;

/** BTRFS_IOC_TREE_SEARCH_V2. Its structure is followed by the results, each of which has a header and an item. */
const TREE_SEARCH = 0xc0709411n;
const SEARCH_FIELDS = {
  minInode: 8,
  maxInode: 16,
  minOffset: 24,
  maxOffset: 32,
  minGeneration: 40,
  maxGeneration: 48,
  minType: 56,
  maxType: 60,
  itemCount: 64,
  resultBytes: 104,
  results: 112,
} as const;
const HEADER_FIELDS = { inode: 8, offset: 16, type: 24, itemBytes: 28, item: 32 } as const;
/** A search returns this much metadata at most, so that it occupies its thread only briefly. */
const PAGE_BYTES = 1024 ** 2;
const MAX_U32 = 2 ** 32 - 1;
const MAX_U64 = 2n ** 64n - 1n;
/** Files have the inode numbers from 256 up to this one. The higher numbers are for internal items. */
const LAST_INODE = MAX_U64 - 255n;

/** The types and the layouts of items, from linux/btrfs_tree.h. */
const INODE_ITEM = { type: 1, linkCount: 40, flags: 64 } as const;
const EXTENT_ITEM = { type: 108, kind: 20, address: 21, sizeBytes: 29 } as const;
const INLINE_EXTENT = 0;

/** The numbers of the transactions that have last changed a subvolume, and that have created it. */
export interface Generations {
  readonly latest: bigint;
  readonly atCreation: bigint;
}

/** The position of an item in the metadata of a subvolume. Items are sorted by these fields, in this order. */
export interface TreeKey {
  readonly inode: bigint;
  readonly type: number;
  readonly offset: bigint;
}

/** The results from one part of a subvolume's metadata. `next` is where to continue, unless that was the last part. */
export interface TreePage<Result> {
  readonly results: readonly Result[];
  readonly next: TreeKey | undefined;
}

export interface InodeFlags {
  readonly inode: bigint;
  /** The `BTRFS_INODE_*` flags of linux/btrfs_tree.h. */
  readonly flags: number;
}

/** Only for helpers, because it can block. */
export function readGenerationsSync(subvolume: string): Generations {
  const info = Buffer.alloc(INFO_BYTES);
  ioctlOn(subvolume, GET_SUBVOL_INFO, info);
  return { latest: info.readBigUInt64LE(GENERATION_OFFSET), atCreation: info.readBigUInt64LE(OTRANSID_OFFSET) };
}

/**
 * Returns the multiples of `intervalBytes` that lie in the extents of a subvolume's files, as addresses in the file system.
 * The whole extent counts even if a file uses only a part of it, because btrfs frees only whole extents. Only for helpers.
 */
export function sampleExtentsSync(subvolume: string, from: TreeKey, intervalBytes: number): TreePage<number> {
  const addresses = new Set<number>();
  const next = searchTree(subvolume, { from, minGeneration: 0n, type: EXTENT_ITEM.type }, (item) => {
    if (item.readUInt8(EXTENT_ITEM.kind) === INLINE_EXTENT) return;
    // A hole has the size 0.
    const start = Number(item.readBigUInt64LE(EXTENT_ITEM.address));
    const end = start + Number(item.readBigUInt64LE(EXTENT_ITEM.sizeBytes));
    for (let at = Math.ceil(start / intervalBytes) * intervalBytes; at < end; at += intervalBytes) addresses.add(at);
  });
  return { results: [...addresses], next };
}

/**
 * Returns the files that have any of the flags in `mask`. It can skip the files that have not changed since before
 * `minGeneration`. Only for helpers.
 */
export function findInodeFlagsSync(
  subvolume: string,
  from: TreeKey,
  mask: number,
  minGeneration: bigint,
): TreePage<InodeFlags> {
  const results: InodeFlags[] = [];
  const next = searchTree(subvolume, { from, minGeneration, type: INODE_ITEM.type }, (item, inode) => {
    const flags = item.readUInt32LE(INODE_ITEM.flags) & mask;
    const isDeleted = item.readUInt32LE(INODE_ITEM.linkCount) === 0;
    if (flags !== 0 && !isDeleted) results.push({ inode, flags });
  });
  return { results, next };
}

/** Reads one page of a subvolume's metadata, and visits the items of one type. Returns the start of the next page. */
function searchTree(
  subvolume: string,
  { from, minGeneration, type }: { readonly from: TreeKey; readonly minGeneration: bigint; readonly type: number },
  visit: (item: Buffer, inode: bigint) => void,
): TreeKey | undefined {
  const search = Buffer.alloc(SEARCH_FIELDS.results + PAGE_BYTES);
  search.writeBigUInt64LE(from.inode, SEARCH_FIELDS.minInode);
  search.writeUInt32LE(from.type, SEARCH_FIELDS.minType);
  search.writeBigUInt64LE(from.offset, SEARCH_FIELDS.minOffset);
  search.writeBigUInt64LE(minGeneration, SEARCH_FIELDS.minGeneration);
  search.writeBigUInt64LE(LAST_INODE, SEARCH_FIELDS.maxInode);
  search.writeUInt32LE(type, SEARCH_FIELDS.maxType);
  search.writeBigUInt64LE(MAX_U64, SEARCH_FIELDS.maxOffset);
  search.writeBigUInt64LE(MAX_U64, SEARCH_FIELDS.maxGeneration);
  search.writeUInt32LE(MAX_U32, SEARCH_FIELDS.itemCount);
  search.writeBigUInt64LE(BigInt(PAGE_BYTES), SEARCH_FIELDS.resultBytes);
  ioctlOn(subvolume, TREE_SEARCH, search);

  // The kernel returns all items between the two keys, whatever their type.
  let lastHeader: number | undefined;
  let header: number = SEARCH_FIELDS.results;
  for (let remaining = search.readUInt32LE(SEARCH_FIELDS.itemCount); remaining > 0; remaining--) {
    const start = header + HEADER_FIELDS.item;
    const end = start + search.readUInt32LE(header + HEADER_FIELDS.itemBytes);
    if (search.readUInt32LE(header + HEADER_FIELDS.type) === type)
      visit(search.subarray(start, end), search.readBigUInt64LE(header + HEADER_FIELDS.inode));
    lastHeader = header;
    header = end;
  }
  return lastHeader === undefined ? undefined : keyAfter(search.subarray(lastHeader));
}

function keyAfter(header: Buffer): TreeKey {
  const inode = header.readBigUInt64LE(HEADER_FIELDS.inode);
  const type = header.readUInt32LE(HEADER_FIELDS.type);
  const offset = header.readBigUInt64LE(HEADER_FIELDS.offset);
  return offset < MAX_U64 ? { inode, type, offset: offset + 1n } : { inode, type: type + 1, offset: 0n };
}

function ioctlOn(directory: string, request: bigint, argument: Buffer): void {
  const fd = openSync(directory, constants.O_RDONLY | constants.O_DIRECTORY);
  try {
    call('ioctl', fd, request, argument);
  } finally {
    closeSync(fd);
  }
}
