//! The rules of the network service's routes.

use cloud_network::routes::ROUTES;
use cloud_state::rights::Grant::Token;
use cloud_state::service::{May, Run};

#[test]
fn each_route_has_its_rule_and_nobody_changes_what_is_not_his() {
    for route in ROUTES {
        let May::Rule(rule, _) = route.entry.may else {
            assert_eq!(route.path, "/");
            continue;
        };

        let is_change = matches!(route.entry.run, Run::Change(_));
        let is_for_anybody = rule.grants.iter().any(|grant| matches!(grant, Token));
        assert!(!is_change || !is_for_anybody, "{}", rule.name);
    }
}
