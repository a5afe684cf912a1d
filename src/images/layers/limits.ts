/** Per-layer limits that prevent a malicious archive from exhausting disk space or memory. */
export interface LayerLimits {
  /** Maximum number of archive entries, including whiteouts. Each uses about 200 bytes of memory while unpacking. */
  readonly maxEntries: number;
  /** Maximum total size of the unpacked files. */
  readonly maxBytes: number;
  /** Maximum ratio of unpacked bytes to compressed bytes. */
  readonly maxRatio: number;
  /** `maxRatio` applies only above this unpacked size, because a small layer of zeros can harmlessly reach 1000:1. */
  readonly ratioThresholdBytes: number;
}

/** The defaults fit each of the top 1,000 Docker Hub images and are still small enough for a laptop disk. */
export const DEFAULT_LAYER_LIMITS: LayerLimits = {
  maxEntries: 1_000_000,
  maxBytes: 64 * 1024 ** 3,
  maxRatio: 400,
  ratioThresholdBytes: 4 * 1024 ** 3,
};

/** Linux's PATH_MAX. A longer path cannot be opened. */
export const MAX_PATH_BYTES = 4096;
/** Linux's NAME_MAX. */
export const MAX_COMPONENT_BYTES = 255;
/** Linux's XATTR_SIZE_MAX and XATTR_NAME_MAX. On ext4, the space for attributes outside the inode is smaller. */
export const MAX_XATTR_VALUE_BYTES = 65_536;
export const MAX_XATTR_NAME_BYTES = 255;
/** Maximum number of symlinks that Linux follows when resolving one path. */
export const MAX_SYMLINK_HOPS = 40;
