/** Reads POSIX ACLs in the format of Linux's extended attributes. See acl(5) and `linux/posix_acl_xattr.h`. */
import type { TarHeader } from '../../../images/tar/index.ts';

const ACCESS_ACL = 'system.posix_acl_access';
const DEFAULT_ACL = 'system.posix_acl_default';
const VERSION_BYTES = 4;
const ENTRY_BYTES = 8;
const TAGS = { namedUser: 2, owningGroup: 4, namedGroup: 8 } as const;

export function hasAcl({ xattrs }: TarHeader): boolean {
  return xattrs.has(ACCESS_ACL) || xattrs.has(DEFAULT_ACL);
}

/**
 * Returns a mode that gives nobody more access than the entry's ACL did. With an ACL, the group bits are only an upper limit (the mask).
 * Without it, the users and groups that it names get the bits of the owning group or of all others.
 */
export function modeWithoutAcl({ mode, xattrs }: TarHeader): number {
  const acl = Buffer.from(xattrs.get(ACCESS_ACL) ?? '', 'latin1');
  const mask = (mode >> 3) & 0o7;
  let group = mask;
  let others = mode & 0o7;
  for (let offset = VERSION_BYTES; offset + ENTRY_BYTES <= acl.length; offset += ENTRY_BYTES) {
    const tag = acl.readUInt16LE(offset);
    const permissions = acl.readUInt16LE(offset + 2) & mask;
    if (tag === TAGS.namedUser || tag === TAGS.owningGroup) group &= permissions;
    if (tag === TAGS.namedUser || tag === TAGS.namedGroup) others &= permissions;
  }
  return (mode & ~0o77) | (group << 3) | others;
}
