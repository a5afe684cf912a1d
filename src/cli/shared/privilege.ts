import { type DaemonAddress, readSession } from '../../client/index.ts';
import { Permissions } from '../../model/index.ts';

/**
 * Reports whether the user is known to lack a privilege, so that a command can stop before its first step. A socket has no
 * session, and the manager checks every request anyway.
 */
export async function lacksPrivilege(daemon: DaemonAddress, privilege: 'images' | 'containers'): Promise<boolean> {
  const session = await readSession(daemon);
  return session !== undefined && !new Permissions(session.User.Grants).allows(privilege);
}

/** Like `lacksPrivilege`, for the role that may change the cluster's settings. */
export async function lacksAdminRole(daemon: DaemonAddress): Promise<boolean> {
  const session = await readSession(daemon);
  return session !== undefined && !new Permissions(session.User.Grants).isAdmin;
}

/** Like `lacksPrivilege`, for the right to inspect the images in a node's engine. */
export async function lacksImageAccess(daemon: DaemonAddress): Promise<boolean> {
  const session = await readSession(daemon);
  return session !== undefined && !new Permissions(session.User.Grants).viewsNodeImages;
}
