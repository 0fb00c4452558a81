import type { Context } from '../context.ts';
import { configurationFailure, toFailure } from '../failure.ts';

/**
 * Saves a secret that the agent has just issued and will never show again. Call `proveWritable` before asking for the secret.
 * @throws Failure (configuration) after printing the secret, when `save` fails
 */
export async function saveOrPrint(
  context: Context,
  { client_id, client_secret }: { readonly client_id: string; readonly client_secret: string },
  save: () => Promise<unknown>,
): Promise<void> {
  try {
    await save();
  } catch (error) {
    await context.output.fields({ client_id, client_secret }, [
      ['Client ID', client_id],
      ['Client Secret', client_secret],
    ]);
    throw configurationFailure(
      `the new secret of ${client_id} is valid, but could not be saved: ${toFailure(error).message} ` +
        'Store the printed secret now; it is shown only once.',
    );
  }
}
