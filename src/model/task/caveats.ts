// See docs/design/user-namespaces.md#silent-failures.

/** A file of an image that fails without an error in a user namespace, so that no hint can follow from the output. */
export interface UserNamespaceCaveat {
  /** A node of a newer version can report other kinds. */
  readonly Kind: 'fping' | 'large-id';
  /** The absolute path in the image. The image chooses it, so it is untrusted. */
  readonly Path: string;
}

/** The maximum length of that path, in characters. */
export const MAX_CAVEAT_PATH = 256;

/** Describes a caveat and the way around it, as the rest of a sentence. Returns `undefined` for an unknown kind. */
export function describeCaveat({ Kind, Path }: UserNamespaceCaveat): string | undefined {
  const descriptions = new Map([
    [
      'fping',
      `${Path} cannot open raw sockets in a user namespace, and version 5.1 then reports every host as unreachable; if the service uses it, set "cap_add: [NET_RAW]", which turns the user namespace off`,
    ],
    [
      'large-id',
      `${Path} has a user or group ID of 3000000000 or more, so not even root can change it in a user namespace; use smaller IDs in the image, or set "userns_mode: host"`,
    ],
  ]);
  return descriptions.get(Kind);
}
