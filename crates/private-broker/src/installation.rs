//! Finds an installed RabbitMQ.

use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::{env, fmt, fs};
use wq_base::{Fault, Kind};

/// The start of the command that error messages suggest for installing RabbitMQ. It installs into [`HOME_PREFIX`],
/// where this program finds RabbitMQ even if the conda environment is not activated.
const CONDA_CREATE: &str = "micromamba create -y -p ~/.local/rabbitmq -c conda-forge";

const HOME_PREFIX: &str = ".local/rabbitmq";

/// The installation prefixes of apt and Homebrew, which are searched even if they are not on `PATH`.
const SYSTEM_PREFIXES: [&str; 4] = [
    "/usr",
    "/opt/homebrew",
    "/usr/local",
    "/home/linuxbrew/.linuxbrew",
];

/// The paths of RabbitMQ's start script below the installation prefix, for apt, conda-forge and Homebrew in that order.
/// The script is not looked up on `PATH`, where apt and conda-forge put only a wrapper (Debian's requires root).
const SCRIPTS: [&str; 3] = [
    "lib/rabbitmq/bin/rabbitmq-server",
    "lib/rabbitmq/sbin/rabbitmq-server",
    "sbin/rabbitmq-server",
];

const OLDEST_SERIES: (u32, u32) = (3, 10);

/// A RabbitMQ version, such as `4.2.5`.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(super) struct Version(String);

impl Version {
    /// Returns the release series, that is, the major and the minor number. Within a series, the format of the data
    /// stays the same.
    pub(crate) fn series(&self) -> (u32, u32) {
        let mut numbers = self.0.split('.').map(|part| part.parse().unwrap_or(0));
        (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0))
    }

    /// Returns the command line that installs this version's release series.
    pub(crate) fn install_line(&self) -> String {
        let (major, minor) = self.series();
        format!("{CONDA_CREATE} rabbitmq-server={major}.{minor}")
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(super) struct Installation {
    /// The installation prefix. Erlang's programs are in its `bin` directory, or else on `PATH`.
    pub prefix: PathBuf,
    pub script: PathBuf,
    pub version: Version,
}

impl Installation {
    /// Finds a supported RabbitMQ. Prefers the same major and minor version as the `previous` installation, which wrote
    /// the broker's data, so that a mere change of `PATH` does not upgrade the data's format.
    pub(crate) fn find(previous: Option<&Self>) -> Result<Self, Fault> {
        let path = env::var_os("PATH").unwrap_or_default();
        let prefixes = (previous.map(|previous| previous.prefix.clone()).into_iter())
            .chain(env::var_os("HOME").map(|home| Path::new(&home).join(HOME_PREFIX)))
            .chain(env::split_paths(&path).filter_map(|bin| Some(bin.parent()?.to_owned())))
            .chain(SYSTEM_PREFIXES.map(PathBuf::from));

        let found = prefixes.filter_map(|prefix| Self::at(&prefix)).collect();
        Self::choose(found, previous.map(|previous| &previous.version))
    }

    /// Whether this version of RabbitMQ is still installed under the same prefix.
    pub(crate) fn is_intact(&self) -> bool {
        Self::at(&self.prefix).as_ref() == Some(self)
    }

    /// Whether the path of the installation contains a space. RabbitMQ's scripts do not quote the path, and so cannot
    /// run.
    pub(crate) fn has_space(&self) -> bool {
        self.script.to_string_lossy().contains(' ')
    }

    fn at(prefix: &Path) -> Option<Self> {
        let prefix = prefix.canonicalize().ok()?;
        SCRIPTS.iter().find_map(|script| {
            let script = prefix.join(script).canonicalize().ok()?;
            let plugins = fs::read_dir(script.parent()?.with_file_name("plugins")).ok()?;
            let version = plugins.flatten().find_map(|plugin| {
                let name = plugin.file_name().into_string().ok()?;
                let version = name.strip_prefix("rabbit-")?.trim_end_matches(".ez");
                Some(Version(version.to_owned()))
            })?;
            Some(Self {
                prefix: prefix.clone(),
                script,
                version,
            })
        })
    }

    /// Chooses the best supported installation among `found`. `writer` is the version that wrote the broker's data, if
    /// there is data.
    fn choose(found: Vec<Self>, writer: Option<&Version>) -> Result<Self, Fault> {
        let preferred = writer.map(Version::series);
        let (supported, old): (Vec<_>, Vec<_>) = found
            .into_iter()
            .partition(|found| found.version.series() >= OLDEST_SERIES);

        // The series (major and minor version) that wrote the data is best, then a newer series, then an older series.
        let best = supported.into_iter().min_by_key(|found| {
            let series = Some(found.version.series());
            (series != preferred, series < preferred, found.has_space())
        });
        best.ok_or_else(|| none_suitable(old.first(), writer))
    }
}

/// Builds the error that says how to install a suitable RabbitMQ. `too_old` is an installation that was
/// rejected, and `data_version` is the version that wrote the broker's data.
fn none_suitable(too_old: Option<&Installation>, data_version: Option<&Version>) -> Fault {
    let problem = match too_old {
        Some(too_old) => format!(
            "RabbitMQ {} in {} is too old",
            too_old.version,
            too_old.prefix.display()
        ),
        None => "RabbitMQ is not installed".to_owned(),
    };

    if let Some(data_version) = data_version {
        let text = format!(
            "{problem}; the private broker's data is from RabbitMQ {data_version}, and another major or minor \
             version may be unable to open it. Install that version, for example with this line, which needs \
             no root:"
        );
        return Fault::new(Kind::Unreachable, text)
            .with_commands(vec![data_version.install_line()]);
    }

    let (major, minor) = OLDEST_SERIES;
    let text = format!(
        "{problem}; install {major}.{minor} or newer with one of these lines (the first \
         needs no root, and also works with conda):"
    );
    Fault::new(Kind::Unreachable, text).with_commands(vec![
        format!("{CONDA_CREATE} rabbitmq-server"),
        "sudo apt install rabbitmq-server".to_owned(),
        "brew install rabbitmq".to_owned(),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn install(prefix: &Path, home: &str, version: &str) {
        let home = prefix.join(home);
        fs::create_dir_all(home.join(format!("plugins/rabbit-{version}"))).unwrap();
        fs::create_dir_all(home.join("sbin")).unwrap();
        fs::write(home.join("sbin/rabbitmq-server"), "").unwrap();
    }

    #[test]
    fn the_layout_of_each_package_is_recognized() {
        for (home, link) in [
            (
                "lib/rabbitmq/lib/rabbitmq_server-4.1.2",
                Some("lib/rabbitmq/bin"),
            ),
            ("lib/rabbitmq", None),
            ("Cellar/rabbitmq/4.1.2", Some("sbin")),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let prefix = directory.path().canonicalize().unwrap();
            install(&prefix, home, "4.1.2");
            let script = prefix.join(home).join("sbin/rabbitmq-server");
            if let Some(link) = link.map(|link| prefix.join(link)) {
                fs::create_dir_all(&link).unwrap();
                std::os::unix::fs::symlink(&script, link.join("rabbitmq-server")).unwrap();
            }
            let found = Installation::at(&prefix).unwrap();
            assert_eq!((&found.script, found.version.series()), (&script, (4, 1)));
            assert!(found.is_intact());
            fs::remove_dir_all(prefix.join(home)).unwrap();
            install(&prefix, home, "4.1.3");
            assert!(!found.is_intact());
        }
    }

    #[test]
    fn the_advice_to_install_names_the_series_of_the_data() {
        let writer = Version("3.10.8".to_owned());
        let fault = Installation::choose(Vec::new(), Some(&writer)).unwrap_err();
        assert!(fault.to_string().contains("RabbitMQ 3.10.8"), "{fault}");
        assert!(matches!(fault.commands(), [line] if line.ends_with(" rabbitmq-server=3.10")));
    }

    #[test]
    fn the_series_of_the_data_is_preferred_to_a_newer_one() {
        let chosen = |writer: Option<&str>| {
            let writer = writer.map(|version| Version(version.to_owned()));
            let found = ["3.9.27", "3.10.8", "4.2.5", "3.13.7"].map(|version| Installation {
                prefix: PathBuf::new(),
                script: PathBuf::new(),
                version: Version(version.to_owned()),
            });
            Installation::choose(found.into(), writer.as_ref())
                .unwrap()
                .version
                .0
        };
        assert_eq!(chosen(None), "3.10.8");
        assert_eq!(chosen(Some("3.13.0")), "3.13.7");
        assert_eq!(chosen(Some("4.1.2")), "4.2.5");
    }
}
