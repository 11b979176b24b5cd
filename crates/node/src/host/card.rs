//! Whether this machine runs our card image.

use std::path::Path;

/// Only a card has this file, or a link of this name.
const MARK: &str = "/etc/systemd/system/hypernode.service.d/card.conf";

pub fn runs_card_image() -> bool {
    Path::new(MARK).exists()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn image_has_the_mark() {
        let image = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../..")).join("boards/card.d");
        assert!(image.join(&MARK[1..]).exists());
    }
}
