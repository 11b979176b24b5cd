# Health, standing and pay of one node, as a package for Home Assistant. See docs/operate/monitoring.md.
#
# A figure that the node does not know is "unknown". All sensors are "unavailable" while the node does not answer, or
# refuses the token.
rest:
  # Your node's address. On a card the port is 80: "http://192.168.1.11/v1/status".
  - resource: http://127.0.0.1:8080/v1/status
    headers:
      Authorization: !secret hypernode_authorization
    scan_interval: 60
    sensor:
      - name: hypernode health
        unique_id: hypernode_health
        icon: mdi:heart-pulse
        availability: "{{ value_json is defined and 'health' in value_json }}"
        value_template: "{{ value_json.health }}"
        json_attributes: [reasons]

      # The other sensors are only for a coin's network.
      - name: hypernode registration
        unique_id: hypernode_registration
        icon: mdi:certificate
        # While the node catches up, what it knows may be out of date.
        availability: &up_to_date >-
          {{ value_json is defined and 'health' in value_json
             and 'syncing' not in value_json.reasons | map(attribute='health') }}
        value_template: "{{ value_json.holder.registration.stage }}"

      # "earning", or else why not.
      - name: hypernode standing
        unique_id: hypernode_standing
        icon: mdi:pickaxe
        availability: *up_to_date
        value_template: >-
          {% set holder = value_json.holder %}
          {% if holder.why_no_earnings %} {{ holder.why_no_earnings }}
          {% elif holder.registration.stage == 'active' and holder.quorum.state in ['safe', 'thin'] %} earning
          {% else %} {{ none }}
          {% endif %}

      - name: hypernode share of the week
        unique_id: hypernode_share_of_the_week
        icon: mdi:chart-pie
        unit_of_measurement: "%"
        state_class: measurement
        availability: *up_to_date
        value_template: "{{ value_json.holder.shares.week.percent | default(none) }}"

      # The attribute "message" says if the sum may lack payouts.
      - name: hypernode received
        unique_id: hypernode_received
        icon: mdi:wallet
        # Your coin's ticker, such as LTC.
        unit_of_measurement: &ticker coins
        state_class: total
        availability: *up_to_date
        value_template: >-
          {% set income = value_json.holder.shares.income %}
          {% set has_all = income and income.is_complete and income.known_since is none %}
          {{ income.total if income and (income.count > 0 or has_all) else none }}
        json_attributes_path: $.holder.shares.income
        json_attributes: [message]

      - name: hypernode last payout
        unique_id: hypernode_last_payout
        icon: mdi:cash-check
        unit_of_measurement: *ticker
        availability: *up_to_date
        value_template: "{{ value_json.holder.shares.income.last.amount | default(none) }}"

      # An estimate.
      - name: hypernode next payout
        unique_id: hypernode_next_payout
        icon: mdi:cash-clock
        unit_of_measurement: *ticker
        availability: *up_to_date
        value_template: "{{ value_json.holder.shares.income.estimate | default(none) }}"

      # Without a plan the time is a guess from the last payout, and says nothing once it is past.
      - name: hypernode next payout due
        unique_id: hypernode_next_payout_due
        device_class: timestamp
        availability: *up_to_date
        value_template: >-
          {% set next = value_json.holder.shares.income.next %}
          {{ as_datetime(next.due_at / 1000) if next and (next.is_planned or not next.is_overdue) else none }}
