import { useState } from 'react';
import { useLocation } from 'wouter';
import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { Action, Confirm } from '../components/action.tsx';
import { Checkbox, Field, Select } from '../components/fields.tsx';
import { Icon } from '../components/icon.tsx';
import { CREDENTIALS, refresh, send, USERS, v1 } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { quote } from '../data/format.ts';
import { currentSession } from '../data/session.ts';
import type { Encodable, RequestOf, UserInfo } from '../data/types.ts';

type Grant = UserInfo['Grants'][number];
type UserProps = { user: UserInfo };

const newPassword = { type: 'password', autoComplete: 'new-password', minLength: 12 } as const;
export const roleDescriptions: Record<Grant['Role'], string> = {
  viewer: 'Sees services, tasks and logs.',
  operator: 'Deploys and changes services, and opens terminals.',
  admin: 'Has full access, which includes root on all nodes.',
};

const update = ({ ID }: UserInfo, body: Encodable<RequestOf<'POST /users/{id}'>>) =>
  send(v1('POST /users/{id}', { id: ID, body })).then(refresh(USERS));
const grantFlags = ({ Role, Stack, PreviewsOnly, Allow = [] }: Grant) =>
  [
    `--role ${Role}`,
    ...(Stack ? [`--stack ${quote(Stack)}`] : []),
    ...(PreviewsOnly ? ['--previews-only'] : []),
    ...Allow.map((name) => `--allow ${quote(name)}`),
  ].join(' ');
const grantCommands = (name: string, grants: readonly Grant[]) =>
  grants.map((grant) => `${COMMAND.userGrant} ${name} ${grantFlags(grant)}`);

function useGrants(initial: readonly Grant[], minimum: number) {
  const { stacks } = useCluster();
  const [rows, setRows] = useState(initial);
  const [isAcceptedForAll, setAcceptedForAll] = useState(false);
  const operatesAll = ({ Role, Stack }: Grant) => Role === 'operator' && !Stack;
  const needsAnswer = rows.some(operatesAll) && !initial.some(operatesAll);
  const Grants = rows.map(({ Role, Stack, PreviewsOnly, Allow = [] }) => ({
    Role,
    ...(Role !== 'admin' && Stack && { Stack }),
    ...(Role !== 'admin' && PreviewsOnly && { PreviewsOnly }),
    ...(Role === 'operator' && Allow.some(Boolean) && { Allow: Allow.filter(Boolean) }),
  }));
  const fields = (
    <div className="field">
      {rows.map((row, at) => {
        const change = (part: Partial<Grant>) => setRows(rows.with(at, { ...row, ...part }));
        return (
          // biome-ignore lint/suspicious/noArrayIndexKey: a grant has no identity other than its position
          <fieldset className="field" key={at} aria-label={`Grant ${at + 1}`}>
            <div className="fields">
              <Select
                label="Role"
                value={row.Role}
                options={{ viewer: 'Viewer', operator: 'Operator', admin: 'Admin' }}
                onChange={(role) => change({ Role: role as Grant['Role'] })}
              />
              {row.Role !== 'admin' && (
                <Field
                  label={row.PreviewsOnly ? 'Previews of stack' : 'Stack'}
                  placeholder="All stacks"
                  suggestions={stacks}
                  value={row.Stack ?? ''}
                  onChange={(Stack) => change({ Stack })}
                />
              )}
              {row.Role === 'operator' && (
                <Field
                  label="Privileges"
                  placeholder="Such as port:443"
                  value={row.Allow?.join(',') ?? ''}
                  onChange={(text) => change({ Allow: text.split(/, */) })}
                />
              )}
            </div>
            <small>
              {roleDescriptions[row.Role]} {row.Role === 'operator' && 'Separate privileges with commas.'}
            </small>
            {rows.length > minimum && (
              <button
                type="button"
                className="quiet close"
                aria-label={`Remove grant ${at + 1}`}
                onClick={() => setRows(rows.toSpliced(at, 1))}
              >
                <Icon name="bad" />
              </button>
            )}
          </fieldset>
        );
      })}
      <div>
        <button type="button" onClick={() => setRows([...rows, { Role: 'viewer' }])}>
          Add a role
        </button>
      </div>
      {needsAnswer && (
        <Checkbox
          label="No stack is named. Let this user operate all stacks."
          checked={isAcceptedForAll}
          onChange={setAcceptedForAll}
        />
      )}
    </div>
  );
  return { Grants, fields, isIncomplete: needsAnswer && !isAcceptedForAll };
}

export function CreateUser() {
  const [Name, setName] = useState('');
  const [Password, setPassword] = useState('');
  const { Grants, fields, isIncomplete } = useGrants([{ Role: 'viewer' }], 1);
  const name = quote(Name || 'NAME');
  const commands = [
    `${COMMAND.userCreate} ${name} ${Grants.slice(0, 1).map(grantFlags)}${Password ? '' : ' --no-password'}`,
    ...grantCommands(name, Grants.slice(1)),
  ];
  return (
    <Confirm
      verb="Create"
      isDisabled={isIncomplete}
      command={commands.join('\n')}
      run={() =>
        send(v1('POST /users', { body: { Name, Grants, Password: Password || undefined } })).then(refresh(USERS))
      }
    >
      <Field label="Name" required value={Name} onChange={setName} />
      <Field
        label="Password"
        {...newPassword}
        value={Password}
        onChange={setPassword}
        hint="Use at least 12 characters. A user without a password can only use tokens."
      />
      {fields}
    </Confirm>
  );
}

function EditRoles({ user }: UserProps) {
  // The update names the version that the user saw, so it cannot undo someone else's change.
  const [Version] = useState(user.Version);
  const { Grants, fields, isIncomplete } = useGrants(user.Grants, 0);
  return (
    <Confirm
      verb="Apply"
      isDisabled={isIncomplete}
      command={[commandLine(COMMAND.userRevoke, user.Name), ...grantCommands(user.Name, Grants)].join('\n')}
      run={() => update(user, { Version, Grants })}
    >
      {fields}
    </Confirm>
  );
}

/** Users prove their current password to change their own. An administrator sets one without it. */
export function SetPassword({ user, isOwn }: UserProps & { isOwn?: boolean }) {
  const [CurrentPassword, setCurrent] = useState('');
  const [Password, setPassword] = useState('');
  const [repeated, setRepeated] = useState('');
  const run = async () => {
    if (repeated !== Password) throw new Error('the new passwords do not match');
    await (isOwn
      ? send(v1('POST /session/password', { body: { CurrentPassword, Password } }))
      : update(user, { Password })
    ).then(refresh(CREDENTIALS));
  };
  return (
    <Confirm verb="Save" command={isOwn ? COMMAND.userPasswd : commandLine(COMMAND.userPasswd, user.Name)} run={run}>
      This ends the other logins with the old password. Tokens stay valid.
      {isOwn && (
        <Field
          label="Current password"
          type="password"
          autoComplete="current-password"
          required
          value={CurrentPassword}
          onChange={setCurrent}
        />
      )}
      <Field
        label="New password"
        {...newPassword}
        required
        value={Password}
        onChange={setPassword}
        hint="Use at least 12 characters."
      />
      <Field label="Repeat the new password" {...newPassword} required value={repeated} onChange={setRepeated} />
    </Confirm>
  );
}

const ssoDenial = ({ Login }: UserInfo) => (Login === 'sso' ? 'The identity provider manages this user.' : undefined);

export const passwordDenial = (user: UserInfo) =>
  user.Login === 'ci' ? 'Only CI jobs log in as this user.' : ssoDenial(user);

export function UserActions({ user }: UserProps) {
  const [, navigate] = useLocation();
  const { ID, Name, Disabled } = user;
  const own = ID === currentSession()?.User.ID ? 'This could lock you out. Ask another administrator.' : undefined;
  const verb = Disabled ? 'Enable' : 'Disable';
  return (
    <>
      <Action label="Change roles" subject={`of ${Name}`} kind="primary" denied={own ?? ssoDenial(user)}>
        <EditRoles user={user} />
      </Action>
      <Action label="Set password" subject={`of ${Name}`} denied={passwordDenial(user)}>
        <SetPassword user={user} />
      </Action>
      <Action key={verb} label={verb} subject={Name} denied={own}>
        <Confirm
          verb={verb}
          isDestructive={!Disabled}
          command={commandLine(COMMAND[`user${verb}`], Name)}
          run={() => update(user, { Disabled: !Disabled })}
        >
          {Disabled
            ? "The user's tokens and logins work again."
            : "This blocks the user's tokens and logins, and it ends their connections."}
        </Confirm>
      </Action>
      <Action label="Remove" subject={Name} denied={own}>
        <Confirm
          verb="Remove"
          isDestructive
          command={commandLine(COMMAND.userRm, Name)}
          run={() => send(v1('DELETE /users/{id}', { id: ID })).then(() => navigate('/users'))}
        >
          This deletes the user with all tokens and logins. Their services keep running.{' '}
          {user.Login === 'sso' && 'Single sign-on creates the user again. To block them, disable them instead.'}
        </Confirm>
      </Action>
    </>
  );
}
