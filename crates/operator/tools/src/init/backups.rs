//! The settings of ringslot-backup.service.

use super::INSTALLED;
use super::layout::Layout;
use super::secrets::{Secrets, User};

/// Reads the place to which backups are copied. systemd and shells have to take it as one word.
pub fn remote(text: &str) -> Result<String, &'static str> {
    let is_word = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b":/._-".contains(&byte));
    let is_remote = text.split_once(':').is_some_and(|(name, _)| !name.is_empty() && !name.contains('/'));
    (is_word && is_remote)
        .then(|| text.to_owned())
        .ok_or("a remote of rclone is like s3://backups/production")
}

/// Returns the text of /etc/default/ringslot-backup.
pub fn text(layout: &Layout<'_>, secrets: &Secrets) -> String {
    let mut options = format!("--from {} --user {}", layout.seeds(), User::Backup.name());
    options.extend(layout.options.tls.then(|| format!(" --tls --cacert {INSTALLED}/ca.crt")));
    options.extend(layout.options.backup_to.as_ref().map(|remote| format!(" --copy-to {remote}")));
    format!(
        "# The settings of ringslot-backup.service. Keep this file secret.\n\
         BACKUP_OPTIONS=\"{options}\"\n\
         BACKUP_KEEP=7\n\
         REDISCLI_AUTH={}\n\
         # Backups leave this machine only with --copy-to. These lines define its remote, if that begins with s3:\n\
         #RCLONE_CONFIG_S3_TYPE=s3\n\
         #RCLONE_CONFIG_S3_PROVIDER=Other\n\
         #RCLONE_CONFIG_S3_ENDPOINT=https://s3.example.com\n\
         #RCLONE_CONFIG_S3_ACCESS_KEY_ID=KEY\n\
         #RCLONE_CONFIG_S3_SECRET_ACCESS_KEY=SECRET\n",
        secrets.password(User::Backup)
    )
}
